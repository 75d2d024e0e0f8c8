// SPDX-License-Identifier: MIT
package regfast.internal.exclusive.rules;

/** What has happened to keys, with a sentence for the log. */
public enum Event {
    SENT("keys have been handed over"),
    RECEIVED("keys have been received"),
    KEPT_IN_DOUBT("a transfer has no outcome, so its entries are kept but not served"),
    KEPT_FROM_PLAIN_MEMBER(
            "the new owner of some keys has no exclusive handover, so their entries are kept here"
                    + " but not served"),
    AWAITS_MAJORITY(
            "keys wait until this member reaches a current registry, which needs a majority of the"
                    + " registries; run regfast doctor"),
    GROUP_ENDED(
            "no other member remains in the group, so the state of this member's keys ends with"
                    + " it"),
    LOST_TO_PLAIN_MEMBER(
            "keys were dropped for their new owner, because it has no exclusive handover"),
    LOST_TO_PLACEMENT("keys were dropped, because the placement has changed"),
    LOST_BY_LEAVING("the member has left without handing over all keys, so they will be reset");

    public final String text;

    Event(String text) {
        this.text = text;
    }
}
