package store

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
)

func snapshotOf(t *testing.T, s *Store) string {
	t.Helper()
	var out bytes.Buffer
	if _, err := s.View().WriteTo(&out); err != nil {
		t.Fatal(err)
	}
	return out.String()
}

func TestResendRestoresDroppedFields(t *testing.T) {
	leader, follower := New(), New()
	var index uint64
	leader.Connect(proposeFunc(func(data []byte) error {
		index++
		if err := follower.Apply(index, data); err != nil {
			t.Errorf("the follower refuses entry %d: %v", index, err)
		}
		return leader.Apply(index, data)
	}))
	const services = 20 // Together, they exceed the size of one transaction.
	for i := range services {
		s := service(fmt.Sprint("id", i), fmt.Sprint("name", i))
		s.Spec.Labels = map[string]string{"large": strings.Repeat("x", MaxTxn/10)}
		mustUpdate(t, leader, func(tx *Tx) error { return tx.Put(s) })
	}
	mustUpdate(t, leader, func(tx *Tx) error { return tx.Put(&api.Cluster{Meta: api.Meta{ID: "c"}, PrivateSource: new(true)}) })
	lossy := strings.Replace(snapshotOf(t, follower), `,"PrivateSource":true`, "", 1)
	if err := follower.Restore(strings.NewReader(lossy)); err != nil || follower.View().Cluster().PrivateSource != nil {
		t.Fatalf("the follower did not drop the field: %v", err)
	}
	before := leader.View().Cluster()
	feed := leader.Watch(api.KindCluster, api.KindService)
	defer feed.Close()
	feed.Take()

	if err := leader.Resend(t.Context()); err != nil {
		t.Fatal(err)
	}
	if snapshotOf(t, follower) != snapshotOf(t, leader) {
		t.Errorf("the follower's state still differs, with the cluster %+v", follower.View().Cluster())
	}
	if got := follower.View().Cluster().Meta; got != before.Meta {
		t.Errorf("the cluster object has %+v, want %+v", got, before.Meta)
	}
	if dirty, all := feed.Take(); len(dirty) > 0 || all {
		t.Errorf("the leader's controllers were notified of %d changes", len(dirty))
	}
}
