// SPDX-License-Identifier: MIT
package regfast.internal.client;

import java.net.ProtocolException;
import java.util.ArrayList;
import java.util.List;
import regfast.Choice;
import regfast.ClusterState;
import regfast.MatchOptions;
import regfast.Owner;
import regfast.internal.Checks;
import regfast.internal.Names;
import regfast.internal.net.Connection;
import regfast.internal.net.Outcome;
import regfast.internal.wire.Decoder;
import regfast.internal.wire.Encoder;
import regfast.internal.wire.Op;
import regfast.internal.wire.Reply;

/** The request of a lookup, and the way to read its reply. */
record Query<T>(String group, int op, Encoder request, Parser<T> parser) {
    private static final int MAX_BATCH_KEYS = 1024;

    interface Parser<T> {
        T parse(Decoder in, ClusterState state) throws ProtocolException;
    }

    /** A page of the reply to GROUPS. */
    record Page(List<String> names, boolean hasMore) {}

    static Query<Owner> match(String group, byte[] key) {
        Encoder request = start(group).bytes(Checks.key(key));
        return new Query<>(group, Op.MATCH, request, Query::owner);
    }

    private static Owner owner(Decoder in, ClusterState state) throws ProtocolException {
        long token = Decoder.fencingToken(in.u64());
        return new Owner(in.name(), Names.string(in.rest()), token, state);
    }

    /** Splits the keys into as few requests as possible. */
    static List<Query<List<Owner>>> matchMany(String group, List<byte[]> keys) {
        List<Query<List<Owner>>> queries = new ArrayList<>();
        Encoder batch = new Encoder();
        int count = 0;
        for (byte[] key : keys) {
            int size = Checks.key(key).length;
            if (count == MAX_BATCH_KEYS || batch.size() + size > Checks.MAX_KEY_SIZE) {
                queries.add(listOwners(group, Op.MATCH_MANY, count, batch.toBytes()));
                batch = new Encoder();
                count = 0;
            }
            batch.u16(size).bytes(key);
            count++;
        }
        if (count > 0) {
            queries.add(listOwners(group, Op.MATCH_MANY, count, batch.toBytes()));
        }
        return queries;
    }

    static Query<List<Owner>> owners(String group, int op, byte[] key, int count) {
        Checks.range("count", count, 1, Checks.MAX_OWNERS);
        return listOwners(group, op, count, Checks.key(key));
    }

    private static Query<List<Owner>> listOwners(String group, int op, int count, byte[] rest) {
        Encoder request = start(group).u16(count).bytes(rest);
        int fewest = op == Op.MATCH_MANY ? count : 1;
        return new Query<>(group, op, request, (in, state) -> owners(in, state, fewest, count));
    }

    private static List<Owner> owners(Decoder in, ClusterState state, int fewest, int most)
            throws ProtocolException {
        long token = Decoder.fencingToken(in.u64());
        int count = in.u16();
        Decoder.require(fewest <= count && count <= most, "a wrong number of owners");
        List<Owner> owners = new ArrayList<>();
        while (owners.size() < count) {
            owners.add(new Owner(in.name(), in.name(), token, state));
        }
        return List.copyOf(owners);
    }

    static Query<Choice> matchWith(String group, byte[] key, MatchOptions options) {
        Encoder request = start(group).u16(options.cost()).name(options.zone());
        return new Query<>(group, Op.MATCH_WITH, request.bytes(Checks.key(key)), Query::choice);
    }

    private static Choice choice(Decoder in, ClusterState state) throws ProtocolException {
        long token = Decoder.fencingToken(in.u64());
        boolean isOwner = in.flag();
        Owner owner = new Owner(in.name(), in.name(), token, state);
        return new Choice(owner, Names.string(in.rest()), isOwner);
    }

    static Query<Page> groups(String after) {
        return new Query<>(
                "", Op.GROUPS, new Encoder().name(after), (in, state) -> page(in, after));
    }

    private static Page page(Decoder in, String after) throws ProtocolException {
        in.bytes(8 + 8); // the version and the digest
        boolean hasMore = in.flag();
        List<String> names = new ArrayList<>();
        String last = after;
        for (int count = in.u16(); count > 0; count--) {
            String name = in.name();
            Decoder.require(Names.BYTEWISE.compare(last, name) < 0, "unsorted groups");
            names.add(name);
            last = name;
            in.bytes(4 + 2 + 2 + 8 + 8); // the counts, the flags, the version and the digest
            in.name(); // the placement
        }
        Decoder.require(!hasMore || !names.isEmpty(), "an empty page");
        return new Page(names, hasMore);
    }

    private static Encoder start(String group) {
        return new Encoder().name(Checks.name("group", group));
    }

    Outcome<T> outcome(Connection connection, Reply reply) {
        Exception error = reply.error().orElse(null);
        if (error != null) {
            return new Outcome<>(connection.target(), connection, null, reply.state(), error);
        }
        try {
            Decoder.require(reply.op() == op, "another operation than its request");
            Decoder in = reply.result();
            T value = parser.parse(in, reply.state());
            in.end();
            return Outcome.of(connection, value, reply.state());
        } catch (ProtocolException e) {
            return Outcome.failed(connection.target(), connection, e);
        }
    }
}
