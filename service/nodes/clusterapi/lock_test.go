package clusterapi_test

import (
	"errors"
	"reflect"
	"slices"
	"testing"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/cluster/seal"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/nodes/clusterapi"
)

func TestNextLock(t *testing.T) {
	locked := api.Lock{Epoch: 4, Key: secret.New("k4"), Previous: secret.NewAll([]string{"k3"})}
	open := api.Lock{Epoch: 5, Previous: secret.NewAll([]string{"k4", "k3"})}
	pending := api.Lock{Epoch: 4, Key: secret.New("k4"), Pending: secret.New("k5"), Previous: secret.NewAll([]string{"k3"})}
	for _, c := range []struct {
		name           string
		from           api.Lock
		locked, rotate bool
		want           api.Lock
	}{
		{"never locked", api.Lock{}, false, false, api.Lock{}},
		{"nothing to rotate", api.Lock{}, false, true, api.Lock{}},
		{"turned on", api.Lock{}, true, false, api.Lock{Pending: secret.New("new")}},
		{"stays on", locked, true, false, locked},
		{"rotated", locked, true, true, api.Lock{Epoch: 4, Key: secret.New("k4"), Pending: secret.New("new"), Previous: secret.NewAll([]string{"k3"})}},
		{"rotated before it was shown", pending, true, true, api.Lock{Epoch: 4, Key: secret.New("k4"), Pending: secret.New("new"), Previous: secret.NewAll([]string{"k3"})}},
		{"not shown yet", pending, true, false, pending},
		{"turned off", locked, false, false, open},
		{"turned off before it was shown", pending, false, false, open},
		{"turned on again", open, true, false, api.Lock{Epoch: 5, Pending: secret.New("new"), Previous: secret.NewAll([]string{"k4", "k3"})}},
	} {
		if got := clusterapi.NextLock(c.from, c.locked, c.rotate, secret.New("new")); !reflect.DeepEqual(got, c.want) {
			t.Errorf("%s: %+v, want %+v", c.name, got, c.want)
		}
	}
	if got, want := clusterapi.ActivateKey(pending, secret.New("k5")), (api.Lock{Epoch: 5, Key: secret.New("k5"), Previous: secret.NewAll([]string{"k4", "k3"})}); !reflect.DeepEqual(got, want) {
		t.Errorf("shown: %+v, want %+v", got, want)
	}
	if got := clusterapi.ActivateKey(pending, secret.New("k4")); !reflect.DeepEqual(got, pending) {
		t.Errorf("another key was shown: %+v", got)
	}
}

func TestAutolock(t *testing.T) {
	w := controltest.New(t)
	update := func(locked, rotate bool) error {
		cl, err := clusterapi.Swarm(w.Control)
		if err != nil {
			t.Fatal(err)
		}
		cl.Spec.EncryptionConfig.AutoLockManagers = locked
		return clusterapi.Update(t.Context(), w.Control, cl.Version.Index, cl.Spec, swarm.UpdateFlags{RotateManagerUnlockKey: rotate})
	}
	show := func() clusterapi.UnlockKeys {
		k, err := clusterapi.UnlockKey(w.Control)
		if err != nil {
			t.Fatal(err)
		}
		if err := clusterapi.UnlockKeyShown(t.Context(), w.Control, k.UnlockKey); err != nil {
			t.Fatal(err)
		}
		return k
	}
	force := func() string { return w.View().Cluster().Lock.Key.Reveal() }
	if k := show(); k.UnlockKey != "" || force() != "" {
		t.Fatalf("a key before there is a lock: %+v", k)
	}
	if err := update(true, false); err != nil {
		t.Fatal(err)
	}
	if force() != "" {
		t.Fatal("a key that nobody knows is in force")
	}
	first := show()
	if _, err := seal.ParseUnlockKey(first.UnlockKey); err != nil || force() != first.UnlockKey || len(first.PreviousKeys) != 0 {
		t.Fatalf("%+v, in force %s", first, force())
	}
	if err := update(true, true); err != nil || force() != first.UnlockKey {
		t.Fatalf("rotated: %v, in force %s", err, force())
	}
	second := show()
	if second.UnlockKey == first.UnlockKey || !slices.Equal(second.PreviousKeys, []string{first.UnlockKey}) || force() != second.UnlockKey {
		t.Fatalf("after a rotation: %+v, in force %s", second, force())
	}
	if err := clusterapi.RetireUnlockKeys(t.Context(), w.Control, 1); err != nil || len(show().PreviousKeys) != 1 {
		t.Fatalf("keys were retired for a lock of before: %v", err)
	}
	if err := clusterapi.RetireUnlockKeys(t.Context(), w.Control, 2); err != nil || len(show().PreviousKeys) != 0 || force() != second.UnlockKey {
		t.Fatalf("after retiring: %v, in force %s", err, force())
	}

	// The list of previous unlock keys must not grow without limit while managers are down.
	for range clusterapi.MaxPreviousKeys {
		if err := update(true, true); err != nil {
			t.Fatal(err)
		}
		show()
	}
	last := force()
	controltest.WantError(t, update(true, true), errdefs.IsFailedPrecondition, "may still need one of the last")
	if k := show(); k.UnlockKey != last {
		t.Fatal("a rotation was refused and took place")
	}
	if err := update(false, false); err != nil || force() != "" {
		t.Fatalf("turned off: %v, in force %s", err, force())
	}
}

// TestUpdateBesideLockChanges checks that autolock changes made by the managers themselves do not make a
// user's cluster update fail with "out of sequence". Changes made by other users do cause that error.
func TestUpdateBesideLockChanges(t *testing.T) {
	w := controltest.New(t)
	read := func() swarm.Swarm {
		cl, err := clusterapi.Swarm(w.Control)
		if err != nil {
			t.Fatal(err)
		}
		return cl
	}
	update := func(from swarm.Swarm) error {
		return clusterapi.Update(t.Context(), w.Control, from.Version.Index, from.Spec, swarm.UpdateFlags{})
	}
	first := read()
	first.Spec.EncryptionConfig.AutoLockManagers = true
	if err := update(first); err != nil {
		t.Fatal(err)
	}
	before := read()
	key, err := clusterapi.UnlockKey(w.Control)
	if err != nil {
		t.Fatal(err)
	}
	if err := clusterapi.UnlockKeyShown(t.Context(), w.Control, key.UnlockKey); err != nil {
		t.Fatal(err)
	}
	if read().Version.Index == before.Version.Index {
		t.Fatal("the lock did not change")
	}
	if err := update(first); !errors.Is(err, control.ErrOutOfSequence) {
		t.Fatalf("from before another user's change: %v", err)
	}
	if err := update(before); err != nil {
		t.Fatalf("from before the managers' own change: %v", err)
	}
	if err := update(before); !errors.Is(err, control.ErrOutOfSequence) {
		t.Fatalf("twice: %v", err)
	}
	ahead := read()
	ahead.Version.Index++
	if err := update(ahead); !errors.Is(err, control.ErrOutOfSequence) {
		t.Fatalf("from the future: %v", err)
	}
}
