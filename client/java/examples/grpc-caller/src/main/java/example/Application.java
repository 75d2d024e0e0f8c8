// SPDX-License-Identifier: MIT
package example;

import com.google.protobuf.StringValue;
import io.grpc.CallOptions;
import io.grpc.Channel;
import io.grpc.MethodDescriptor;
import io.grpc.protobuf.ProtoUtils;
import io.grpc.stub.ClientCalls;
import org.springframework.beans.factory.annotation.Value;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.grpc.client.GrpcChannelFactory;
import org.springframework.web.bind.annotation.PathVariable;
import org.springframework.web.bind.annotation.PostMapping;
import org.springframework.web.bind.annotation.RestController;
import regfast.grpc.RegfastChannels;

/** Passes HTTP requests on to the gRPC service {@code orders}. */
@SpringBootApplication
@RestController
public class Application {
    /** Stands for the code that protoc would generate. */
    private static final MethodDescriptor<StringValue, StringValue> CART =
            MethodDescriptor.newBuilder(
                            ProtoUtils.marshaller(StringValue.getDefaultInstance()),
                            ProtoUtils.marshaller(StringValue.getDefaultInstance()))
                    .setType(MethodDescriptor.MethodType.UNARY)
                    .setFullMethodName("example.Orders/Cart")
                    .build();

    private final Channel orders;

    Application(GrpcChannelFactory channels, @Value("${orders:regfast:///orders}") String target) {
        orders = channels.createChannel(target);
    }

    public static void main(String[] args) {
        SpringApplication.run(Application.class, args);
    }

    @PostMapping("/carts/{user}")
    String cart(@PathVariable String user) {
        CallOptions options = CallOptions.DEFAULT.withOption(RegfastChannels.KEY, user);
        return ClientCalls.blockingUnaryCall(orders, CART, options, StringValue.of(user))
                .getValue();
    }
}
