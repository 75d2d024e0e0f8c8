// SPDX-License-Identifier: MIT
package regfast.programs;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.ByteArrayInputStream;
import java.io.ByteArrayOutputStream;
import java.io.IOException;
import java.time.Duration;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import regfast.Client;
import regfast.Exclusive;
import regfast.Keys;
import regfast.Registration;
import regfast.Service;

/** An exclusive member whose state is a set of keys. Its transfers stay within the process. */
final class KeepingMember implements Exclusive.Store {
    static final String SECRET = "a secret of the tests";

    private static final int LARGE_SIZE = (16 << 20) + 1;
    private static final Map<String, Registration> BY_ADDRESS = new ConcurrentHashMap<>();

    final Set<String> entries = ConcurrentHashMap.newKeySet();
    final Registration registration;
    volatile String largeKey;
    volatile String unreadableKey;

    KeepingMember(Client client, Service.Builder service) {
        registration = register(client, service, Exclusive.builder(this));
    }

    static Registration register(
            Client client, Service.Builder service, Exclusive.Builder exclusive) {
        service.exclusive(exclusive.secret(SECRET).sender(KeepingMember::send).build());
        service.handoverTimeout(Duration.ofMinutes(10)).ttl(Duration.ofMinutes(10));
        Registration member = client.register(service.build());
        BY_ADDRESS.put(member.address(), member);
        return member;
    }

    private static String send(String group, String address, Exclusive.Message message)
            throws IOException {
        Registration receiver = BY_ADDRESS.get(address);
        if (receiver == null) {
            throw new IOException("no member of " + group + " is at " + address + " yet");
        }
        var out = new ByteArrayOutputStream();
        message.writeTo(out);
        return receiver.receive(new ByteArrayInputStream(out.toByteArray()));
    }

    @Override
    public void pack(Keys keys, Exclusive.Sink sink) throws IOException {
        for (String key : entries) {
            if (!keys.includes(key)) {
                continue;
            }
            if (key.equals(unreadableKey)) {
                sink.leaveOut(key, new IOException("a bad block"));
            } else {
                sink.add(key, new byte[key.equals(largeKey) ? LARGE_SIZE : 1]);
            }
        }
    }

    @Override
    public void install(byte[] key, byte[] value) {
        entries.add(new String(key, UTF_8));
        if (value.length == LARGE_SIZE) {
            largeKey = new String(key, UTF_8);
        }
    }

    @Override
    public void drop(Keys keys) {
        entries.removeIf(keys::includes);
    }
}
