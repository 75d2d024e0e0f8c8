// SPDX-License-Identifier: MIT
package regfast.spring;

import io.grpc.ManagedChannelBuilder;
import org.springframework.boot.context.properties.bind.Bindable;
import org.springframework.boot.context.properties.bind.Binder;
import org.springframework.core.env.Environment;
import org.springframework.grpc.client.GrpcChannelBuilderCustomizer;
import regfast.Client;
import regfast.grpc.RegfastChannels;

/** Sets up the channels of Spring gRPC whose target is {@code regfast:///GROUP}. */
record GrpcChannelCustomizer<T extends ManagedChannelBuilder<T>>(
        Client client, Environment environment) implements GrpcChannelBuilderCustomizer<T> {
    @Override
    public void customize(String name, T builder) {
        if (target(name).startsWith(RegfastChannels.SCHEME + ":")) {
            RegfastChannels.configure(builder, client);
        }
    }

    /** Spring passes the name of a configured channel, and a builder does not tell its target. */
    private String target(String name) {
        if (name.contains(":")) {
            return name;
        }
        String target = channel("channel", name).target();
        if (target == null) {
            target = channel("channels", name).address(); // Boot 4.0
        }
        if (target == null && name.equals("default")) {
            target = environment.getProperty("spring.grpc.client.default-channel.address");
        }
        return target == null ? name : target;
    }

    /** Binds the whole map as Spring does, which keeps the spelling of its keys. */
    private Channel channel(String map, String name) {
        return Binder.get(environment)
                .bind("spring.grpc.client." + map, Bindable.mapOf(String.class, Channel.class))
                .map(channels -> channels.get(name))
                .orElse(new Channel(null, null));
    }

    record Channel(String target, String address) {}
}
