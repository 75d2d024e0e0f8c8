// SPDX-License-Identifier: MIT
package regfast.internal.exclusive.rules;

import java.util.ArrayList;
import java.util.List;
import java.util.Locale;
import java.util.Optional;
import regfast.internal.ring.Placement;

/** Gives a machine the recorded answers of Go's host, and writes down the machine's effects. */
final class ReplayHost implements Host {
    // A recording refers to messages and cleanups by their indexes in these lists.
    final List<Message> messages = new ArrayList<>();
    final List<Cleanup> cleanups = new ArrayList<>();

    private KeySet served = new KeySet(Placement.V2, Ranges.NONE);
    private Ranges tracked = Ranges.NONE;

    // The other fields belong to the call in progress.
    private ResultLine results;
    private KeySet servedBefore;
    private Ranges trackedBefore;
    private long clock;
    private Ranges busy;
    private Ranges awaited;
    private Ranges used;
    private boolean isSizeKnown;
    private Size size;

    /** Reads the host's answers, and returns the line that collects the results of the call. */
    ResultLine beginCall(CallLine call) {
        clock = call.readLong();
        busy = call.readRanges();
        awaited = call.readRanges();
        used = call.readRanges();
        isSizeKnown = call.readBoolean();
        size = call.readSize();
        servedBefore = served;
        trackedBefore = tracked;
        results = new ResultLine();
        return results;
    }

    void endCall() {
        if (!served.equals(servedBefore)) {
            results.add("served").add(served);
        }
        if (!tracked.equals(trackedBefore)) {
            results.add("tracked").add(tracked);
        }
    }

    boolean serves(long position) {
        return served.contains(position);
    }

    @Override
    public void admit(KeySet keys) {
        served = keys;
    }

    @Override
    public Ranges busy(Ranges keys) {
        return busy.intersect(keys);
    }

    @Override
    public Ranges awaited() {
        return awaited;
    }

    @Override
    public Optional<Size> storedSize() {
        return isSizeKnown ? Optional.of(size) : Optional.empty();
    }

    @Override
    public void track(Ranges keys) {
        tracked = keys;
    }

    @Override
    public Ranges takeUsed() {
        Ranges positions = used;
        used = Ranges.NONE;
        return positions;
    }

    @Override
    public void send(Message message) {
        messages.add(message);
        results.add("send").addQuoted(message.address).add(message.envelope);
    }

    @Override
    public void abort(Message message) {
        results.add("abort").add(messages.lastIndexOf(message));
    }

    @Override
    public void clear(Cleanup cleanup) {
        cleanups.add(cleanup);
        String reason = cleanup.reason == null ? "" : cleanup.reason.name();
        results.add("clear").add(cleanup.keys).addQuoted(reason.toLowerCase(Locale.ROOT));
    }

    @Override
    public void log(Event event, Peer peer, Ranges keys) {
        String peerId = peer == null ? "" : peer.name.id();
        results.add("log").addQuoted(event.text).addQuoted(peerId).add(keys);
    }

    @Override
    public long clock() {
        return clock;
    }
}
