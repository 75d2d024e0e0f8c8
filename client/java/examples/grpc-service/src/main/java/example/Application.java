// SPDX-License-Identifier: MIT
package example;

import com.google.protobuf.StringValue;
import io.grpc.BindableService;
import io.grpc.MethodDescriptor;
import io.grpc.ServerServiceDefinition;
import io.grpc.protobuf.ProtoUtils;
import io.grpc.stub.ServerCalls;
import io.grpc.stub.StreamObserver;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.context.annotation.Bean;

/** Answers each call with its process id. */
@SpringBootApplication
public class Application {
    /** Stands for the code that protoc would generate. */
    private static final MethodDescriptor<StringValue, StringValue> CART =
            MethodDescriptor.newBuilder(
                            ProtoUtils.marshaller(StringValue.getDefaultInstance()),
                            ProtoUtils.marshaller(StringValue.getDefaultInstance()))
                    .setType(MethodDescriptor.MethodType.UNARY)
                    .setFullMethodName("example.Orders/Cart")
                    .build();

    public static void main(String[] args) {
        SpringApplication.run(Application.class, args);
    }

    @Bean
    BindableService orders() {
        return () ->
                ServerServiceDefinition.builder("example.Orders")
                        .addMethod(CART, ServerCalls.asyncUnaryCall(Application::cart))
                        .build();
    }

    private static void cart(StringValue user, StreamObserver<StringValue> reply) {
        reply.onNext(StringValue.of(Long.toString(ProcessHandle.current().pid())));
        reply.onCompleted();
    }
}
