// SPDX-License-Identifier: MIT

package exclusive

// This file tests the conditions of recovery.go and steady.go that need exact timing, or whose effect no oracle of
// the simulation sees. Each test drives one machine, and writes its views and the messages of its peers by hand.

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"testing"
	"time"
)

var (
	lowKeys  = Set{{0, math.MaxUint64 / 2}}
	highKeys = All.minus(lowKeys)
)

// A recoveryFixture is the host of the member "self", which has joined and stores nothing. At first, the member "low"
// owns lowKeys, and "high" owns highKeys. A peer is silent unless the test answers for it.
type recoveryFixture struct {
	sizedHost
	t         *testing.T
	machine   *Machine
	now       time.Duration
	isCurrent bool
	members   map[string]*Member
	lowOwner  string
	highOwner string
	// questions has the last unanswered question to each peer.
	questions map[string]*Message
}

func newRecoveryFixture(t *testing.T, otherIDs ...string) *recoveryFixture {
	f := &recoveryFixture{t: t, now: time.Second, isCurrent: true, lowOwner: "low", highOwner: "high"}
	f.members = map[string]*Member{}
	f.questions = map[string]*Message{}
	for _, id := range append([]string{"self", "low", "high"}, otherIDs...) {
		f.members[id] = &Member{Name: Name{id, 1}, Addr: id + ":1", State: Running, Version: Version2, IsAtRest: true, PointsDigest: 1}
	}
	f.machine = New(f, Options{Self: f.members["self"].Name, Timeout: limit, TTL: ttl})
	f.machine.hasJoined = true
	f.observe()
	return f
}

func (f *recoveryFixture) Awaited() Set   { return nil }
func (f *recoveryFixture) Clear(*Cleanup) {}

func (f *recoveryFixture) view() View {
	owners := []Member{*f.members[f.lowOwner], *f.members[f.highOwner]}
	ring := &Ring{Members: owners, Lasts: []uint64{lowKeys[0].Last, math.MaxUint64}, Owners: []int32{0, 1}}
	if f.lowOwner == f.highOwner {
		ring = &Ring{Members: owners[:1], Lasts: []uint64{math.MaxUint64}, Owners: []int32{0}}
	}
	view := View{IsCurrent: f.isCurrent, Ring: ring}
	for _, id := range slices.Sorted(maps.Keys(f.members)) {
		view.Members = append(view.Members, *f.members[id])
	}
	return view
}

func (f *recoveryFixture) observe() {
	f.machine.Observe(f.now, f.view())
	f.step()
}

func (f *recoveryFixture) step() {
	f.machine.Step(f.now)
	if err := f.machine.CheckInvariants(); err != nil {
		f.t.Fatal(err)
	}
	for _, message := range f.sent {
		if len(message.AskedKeys) > 0 {
			f.questions[message.Receiver.ID] = message
		}
		f.machine.Replied(f.now, message, OK)
	}
	f.sent = nil
}

func (f *recoveryFixture) runFor(duration time.Duration) {
	end := f.now + duration
	for f.now < end {
		f.now = min(f.machine.wakeAt, end)
		f.step()
	}
}

// takeOver makes "self" the owner of a member's keys.
func (f *recoveryFixture) takeOver(id string) {
	if f.lowOwner == id {
		f.lowOwner = "self"
	}
	if f.highOwner == id {
		f.highOwner = "self"
	}
	f.observe()
}

func (f *recoveryFixture) crash(id string) {
	f.members[id].State = Failed
	f.members[id].PointsDigest = 0
	f.takeOver(id)
}

func (f *recoveryFixture) receive(id string, e Envelope) {
	f.t.Helper()
	e.Sender = f.members[id].Name
	e.SenderAddr = f.members[id].Addr
	e.Receiver = f.members["self"].Name
	if _, reply := f.machine.Begin(f.now, &e); reply != OK {
		f.t.Fatalf("the message from %s has the reply %q", id, reply)
	}
	f.step()
}

func (f *recoveryFixture) answer(id string, claimed Set) {
	f.t.Helper()
	f.expectAsked(id, true)
	offer := f.questions[id]
	delete(f.questions, id)
	coverage := uint64(limit.Milliseconds())
	f.receive(id, Envelope{Kind: Answer, Number: offer.Number, EchoedNonce: offer.Nonce, ClaimedKeys: claimed, CoverageMillis: coverage})
}

func (f *recoveryFixture) expectAsked(id string, want bool) {
	f.t.Helper()
	if isAsked := f.questions[id] != nil; isAsked != want {
		f.t.Fatalf("the member %s is asked: got %t, want %t", id, isAsked, want)
	}
}

func (f *recoveryFixture) expectQuestionCount(want int) {
	f.t.Helper()
	if len(f.questions) != want {
		f.t.Fatalf("%d questions are unanswered, want %d", len(f.questions), want)
	}
}

func (f *recoveryFixture) expectReset(want Set) {
	f.t.Helper()
	if !slices.Equal(f.machine.authoritative, want) {
		f.t.Fatalf("the reset keys are %x, want %x", f.machine.authoritative, want)
	}
}

func TestKeysAreDueEarlyOnlyIfTheirOwnerWillNotSendThem(t *testing.T) {
	predecessor := Member{Name: Name{"self", 0}, Addr: "self:1", Version: Version2}
	tests := map[string]struct {
		owner                    Member
		wasStale, isStale, isDue bool
	}{
		"plain member":        {owner: Member{Name: Name{"plain", 1}, Addr: "plain:1", Version: NoHandover}, isDue: true},
		"predecessor":         {owner: predecessor, isDue: true},
		"stale previous view": {owner: predecessor, wasStale: true},
		"stale new view":      {owner: predecessor, isStale: true},
		"other address":       {owner: Member{Name: Name{"self", 0}, Addr: "self:2", Version: Version2}},
		"other id":            {owner: Member{Name: Name{"other", 1}, Addr: "self:1", Version: Version2}},
		"same instance":       {owner: Member{Name: Name{"self", 1}, Addr: "self:1", Version: Version2}},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			f := newRecoveryFixture(t)
			previous := f.view()
			previous.IsCurrent = !test.wasStale
			previous.Ring.Members[0] = test.owner
			f.machine.Observe(f.now, previous)
			f.isCurrent = !test.isStale
			f.takeOver("low")
			f.isCurrent = true
			f.observe()
			f.runFor(limit / 2)
			f.expectAsked("high", test.isDue)
		})
	}
}

func TestTheListOfMissingKeysDoesNotGrowWithTime(t *testing.T) {
	f := newRecoveryFixture(t)
	f.takeOver("low")
	f.runFor(limit)
	if count := len(f.machine.missing); count != 1 {
		t.Errorf("the list has %d elements, want 1", count)
	}
}

func TestALeavingMemberResetsNoKey(t *testing.T) {
	f := newRecoveryFixture(t)
	f.machine.Follow(f.now, true, true)
	f.crash("low")
	f.runFor(2 * limit)
	f.expectReset(nil)
}

func TestOnlyKeysThatNeedAResetWaitForAMajority(t *testing.T) {
	for _, test := range []struct {
		name                                       string
		isCurrent, isOffered, isLeaving, isWaiting bool
	}{
		{name: "nobody offers them", isWaiting: true},
		{name: "the view is current", isCurrent: true},
		{name: "their holder offers them", isOffered: true},
		{name: "the member is leaving", isLeaving: true},
	} {
		t.Run(test.name, func(t *testing.T) {
			f := newRecoveryFixture(t)
			f.isCurrent = test.isCurrent
			f.machine.Follow(f.now, true, test.isLeaving)
			f.takeOver("low")
			for number := range uint64(4) {
				if test.isOffered {
					f.receive("low", Envelope{Kind: Offer, Number: number + 1, Ranges: lowKeys})
				}
				f.runFor(limit / 2)
			}
			if f.machine.hasReportedWait != test.isWaiting {
				t.Errorf("a wait is reported: got %t, want %t", f.machine.hasReportedWait, test.isWaiting)
			}
		})
	}
}

func TestASilentPeerDelaysTheResetAfterACrashForTheTimeout(t *testing.T) {
	f := newRecoveryFixture(t)
	f.crash("low")
	f.runFor(limit - hop)
	f.expectReset(nil)
	f.runFor(hop)
	f.expectReset(lowKeys)
}

func TestASilentPeerThatShowsKeysDelaysTheResetUntilItFails(t *testing.T) {
	f := newRecoveryFixture(t, "holder")
	f.members["holder"].IsAtRest = false
	f.crash("low")
	f.runFor(3*limit + limit/2)
	f.expectReset(nil)
	f.crash("holder")
	f.runFor(limit / 2)
	f.expectReset(lowKeys)
}

func TestAPeerThatShowsKeysDelaysNoResetOnceItHasAnswered(t *testing.T) {
	f := newRecoveryFixture(t, "holder")
	f.members["holder"].IsAtRest = false
	f.crash("low")
	f.answer("holder", nil)
	f.runFor(limit)
	f.expectReset(lowKeys)
}

func TestAPeerGetsTimeToAnswerAboutKeysThatHaveLongBeenMissing(t *testing.T) {
	f := newRecoveryFixture(t)
	f.crash("low")
	// The next round starts when this offer expires, after the handover timeout.
	f.receive("high", Envelope{Kind: Offer, Number: 1, Ranges: lowKeys})
	f.runFor(limit + f.machine.silenceTimeout - hop)
	f.expectReset(nil)
	f.runFor(hop)
	f.expectReset(lowKeys)
}

func TestAClaimRestartsTheWaitForASilentPeer(t *testing.T) {
	f := newRecoveryFixture(t)
	f.crash("low")
	f.runFor(limit / 2)
	f.answer("high", lowKeys)
	f.runFor(limit - hop)
	f.expectReset(nil)
	f.runFor(hop)
	f.expectReset(lowKeys)
}

func TestAClaimDoesNotShortenTheTimeoutAfterAPause(t *testing.T) {
	f := newRecoveryFixture(t)
	f.takeOver("low")
	f.runFor(limit)
	f.answer("low", lowKeys)
	f.now += 2 * f.machine.silenceTimeout // The process is paused.
	f.step()
	f.runFor(limit - hop)
	f.expectAsked("low", false)
	f.runFor(hop)
	f.expectAsked("low", true)
}

func TestARoundEndsWhenAllItsKeysAreClaimed(t *testing.T) {
	f := newRecoveryFixture(t)
	f.crash("low")
	f.answer("high", lowKeys)
	f.runFor(f.machine.retryInterval)
	f.answer("high", nil)
	f.expectReset(lowKeys)
}

func TestFurtherKeysDoNotRestartARoundBeforeItIsLate(t *testing.T) {
	f := newRecoveryFixture(t, "peer")
	f.crash("low")
	f.answer("high", nil)
	f.crash("high")
	f.answer("peer", nil)
	f.expectReset(lowKeys)
}

func TestFurtherKeysRestartALateRound(t *testing.T) {
	f := newRecoveryFixture(t, "peer")
	f.crash("low")
	f.answer("high", nil)
	f.crash("high")
	f.runFor(f.machine.silenceTimeout)
	f.answer("peer", nil)
	f.expectReset(All)
}

func TestALateRoundKeepsItsAnswersUntilTheTimeout(t *testing.T) {
	f := newRecoveryFixture(t)
	f.takeOver("low")
	f.runFor(limit)
	f.answer("high", nil)
	f.runFor(limit - hop)
	f.expectAsked("high", false)
	f.runFor(hop)
	f.expectAsked("high", true)
}

func TestOpenQuestionsAreLimited(t *testing.T) {
	var ids []string
	for i := range maxOpenQuestions + 5 {
		ids = append(ids, fmt.Sprintf("m%03d", i))
	}
	f := newRecoveryFixture(t, ids...)
	f.crash("low")
	f.expectQuestionCount(maxOpenQuestions)
	// An answer makes room for one further question.
	f.answer("high", nil)
	f.expectQuestionCount(maxOpenQuestions)
	// Silent peers soon cease to count.
	f.runFor(f.machine.silenceTimeout / 20)
	f.expectQuestionCount(len(ids))
}

func TestSentKeysAreClaimedAtFirstAndThenLimitTheCoverage(t *testing.T) {
	tests := map[string]struct {
		age, coverage  time.Duration
		asked, claimed Set
	}{
		"just sent":    {age: hop, asked: All, claimed: lowKeys, coverage: limit},
		"sent earlier": {age: limit / 2, asked: All, coverage: limit / 2},
		"other keys":   {age: limit / 2, asked: highKeys, coverage: limit},
		"no question":  {age: limit / 2, coverage: 0},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			f := newRecoveryFixture(t)
			f.machine.dropSentKeys(lowKeys)
			f.runFor(test.age)
			claimed, millis := f.machine.claim(test.asked)
			coverage := time.Duration(millis) * time.Millisecond
			if !slices.Equal(claimed, test.claimed) || coverage != test.coverage {
				t.Errorf("got the claim %x with the coverage %v, want %x with %v", claimed, coverage, test.claimed, test.coverage)
			}
		})
	}
}

// One peer has been in a state for some time before the crash. The member "high" is steady, so it is asked only if
// that peer may have chosen it as a fallback receiver.
func TestWhichPeersASteadyMemberAsksAfterACrash(t *testing.T) {
	const steadyTime = ttl + limit
	tests := map[string]struct {
		isDrained, isSending, isJoining bool
		duration                        time.Duration
		asksPeer, asksHigh              bool
	}{
		"at rest":             {duration: steadyTime},
		"sending in the ring": {isSending: true, duration: steadyTime, asksPeer: true},
		"drained":             {isDrained: true, duration: steadyTime, asksPeer: true},
		"short drain":         {isDrained: true, isSending: true, duration: limit / 2, asksPeer: true},
		"long drain":          {isDrained: true, isSending: true, duration: limit/2 + hop, asksPeer: true, asksHigh: true},
		"joining":             {isJoining: true, duration: steadyTime},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			f := newRecoveryFixture(t, "peer")
			f.runFor(steadyTime)
			peer := f.members["peer"]
			peer.IsJoining = test.isJoining
			peer.IsAtRest = !test.isSending && !test.isJoining
			if test.isDrained || test.isJoining {
				peer.PointsDigest = 0
			}
			f.observe()
			f.runFor(test.duration)
			f.crash("low")
			f.expectAsked("peer", test.asksPeer)
			f.expectAsked("high", test.asksHigh)
		})
	}
}

func TestAPeerThatComesToRestDuringARoundMustStillAnswer(t *testing.T) {
	f := newRecoveryFixture(t)
	f.runFor(ttl + limit)
	f.members["high"].IsAtRest = false
	f.crash("low")
	f.members["high"].IsAtRest = true
	f.observe()
	f.runFor(limit / 2)
	f.expectReset(nil)
	f.answer("high", nil)
	f.expectReset(lowKeys)
}

func TestMissingKeysOutsideTheRoundDoNotDelayASteadyMember(t *testing.T) {
	f := newRecoveryFixture(t)
	f.runFor(ttl + limit)
	f.takeOver("high")
	f.crash("low")
	f.expectReset(lowKeys)
}
