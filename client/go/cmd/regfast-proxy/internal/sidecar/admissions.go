// SPDX-License-Identifier: MIT

package sidecar

import (
	"context"
	"sync"
	"time"

	"regfast"
)

// An admission keeps a key at this member. It outlives the request for which it was acquired.
type admission struct {
	key   string
	inner regfast.Admission
	// ctx ends when the key has to move, or the admission is released.
	ctx        context.Context
	isReleased bool
	// stopFollowing detaches noteStop from ctx. It is nil if the admission was refused.
	stopFollowing func() bool
}

// admissions has those of the holds and of the requests that may write, and knows which ones delay a move.
type admissions struct {
	member *regfast.Registration

	mu    sync.Mutex
	count int
	// stoppedAt has the admissions whose keys have to move, each with the time since when.
	stoppedAt map[*admission]time.Time
}

func newAdmissions(member *regfast.Registration) *admissions {
	return &admissions{member: member, stoppedAt: map[*admission]time.Time{}}
}

// acquire waits for a key that is on its way here, until ctx ends.
func (s *admissions) acquire(ctx context.Context, key string) (*admission, error) {
	// The count rises first, so that a member that has left finds every admission.
	s.mu.Lock()
	s.count++
	s.mu.Unlock()
	admissionCtx, cancel := context.WithCancel(context.Background())
	detach := context.AfterFunc(ctx, cancel)
	a := &admission{key: key}
	var err error
	// The context of a stream ends as soon as its key is stopped.
	const isStream = true
	a.ctx, a.inner, err = s.member.AcquireContext(admissionCtx, key, isStream)
	isClientWaiting := detach()
	if err != nil || !isClientWaiting {
		s.release(a)
		return nil, regfast.ErrMisdirected
	}
	a.stopFollowing = context.AfterFunc(a.ctx, func() { s.noteStop(a) })
	return a, nil
}

func (s *admissions) noteStop(a *admission) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !a.isReleased {
		s.stoppedAt[a] = time.Now()
	}
}

func (s *admissions) release(a *admission) {
	defer a.inner.Release()
	if a.stopFollowing != nil {
		// The release ends ctx, which would start a goroutine for nothing.
		a.stopFollowing()
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	a.isReleased = true
	s.count--
	delete(s.stoppedAt, a)
}

type admissionStatus struct {
	count, stopped int
	// overdueKeys has an element for each admission whose key has had to move for longer than a limit.
	overdueKeys []string
}

func (s *admissions) status(limit time.Duration) admissionStatus {
	s.mu.Lock()
	defer s.mu.Unlock()
	status := admissionStatus{count: s.count, stopped: len(s.stoppedAt)}
	for a, stoppedAt := range s.stoppedAt {
		if time.Since(stoppedAt) > limit {
			status.overdueKeys = append(status.overdueKeys, a.key)
		}
	}
	return status
}
