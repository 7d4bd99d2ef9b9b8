package store

import (
	"encoding/json"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// TestTxnEncoding compares the encoding of a transaction with the standard library's encoding, because other
// managers and later releases decode it with the standard library.
func TestTxnEncoding(t *testing.T) {
	txn := &Txn{At: time.Date(2026, 1, 2, 3, 4, 5, 678, time.UTC), Changes: []Change{
		{Kind: "task", Op: OpPut, ID: "t1", PrevVersion: 7, Object: json.RawMessage(`{"ID":"t1"}`)},
		{Kind: "node", Op: OpCheck, ID: "<n>\"", PrevVersion: 8},
		{Kind: "task", Op: OpDelete, ID: "t2"},
	}}
	var texts [][]byte
	for _, part := range [][]Change{txn.Changes[:2], txn.Changes[2:]} {
		texts = append(texts, encodeChanges(part))
	}
	got := encodeTxn(txn.At, texts...)
	want, err := json.Marshal(txn)
	if err != nil {
		t.Fatal(err)
	}
	if string(got) != string(want) {
		t.Errorf("%s\nwant %s", got, want)
	}
	for _, text := range []string{string(want), strings.ReplaceAll(string(want), "\":", "\" :"), `{"At":"2026-01-02T03:04:05Z","Changes":[]}`, `{"Changes":null}`} {
		var want Txn
		if err := json.Unmarshal([]byte(text), &want); err != nil {
			t.Fatal(err)
		}
		got, err := decodeTxn([]byte(text))
		if err != nil || !got.At.Equal(want.At) || len(got.Changes) != len(want.Changes) {
			t.Errorf("%s: %+v, %v", text, got, err)
		}
		for i := range got.Changes {
			if !reflect.DeepEqual(got.Changes[i], want.Changes[i]) {
				t.Errorf("%+v, want %+v", got.Changes[i], want.Changes[i])
			}
		}
	}
	for _, text := range []string{"", "{", `{"At":"2026-01-02T03:04:05Z","Changes":[{"ID":"a"]}`, `{"At":"2026-01-02T03:04:05Z","Changes":[{"ID":"a"},]}`} {
		if txn, err := decodeTxn([]byte(text)); err == nil {
			t.Errorf("%s is read as %+v", text, txn)
		}
	}
}

// TestSharedSpec checks that the shortcut for shared specs produces the same services and revisions as normal
// decoding.
func TestSharedSpec(t *testing.T) {
	spec := swarm.ServiceSpec{
		Annotations:  swarm.Annotations{Name: `a "Spec":{`, Labels: map[string]string{"}": `\`}},
		TaskTemplate: swarm.TaskSpec{ContainerSpec: &swarm.ContainerSpec{Image: "a", Env: []string{"A={"}}},
	}
	other := swarm.ServiceSpec{Annotations: swarm.Annotations{Name: "b"}}
	known, v := specs{}, newView()
	for _, o := range []api.Object{
		&api.Service{Meta: api.Meta{ID: "s"}, Spec: spec, Previous: &other, Revision: "r"},
		&api.Revision{Meta: api.Meta{ID: "r"}, ServiceID: "s", Spec: spec, Changes: []string{"x"}},
		&api.Revision{Meta: api.Meta{ID: `{"Spec":{`}, Spec: other},
		&api.Service{},
		&api.Task{Meta: api.Meta{ID: "t"}},
	} {
		raw, err := json.Marshal(o)
		if err != nil {
			t.Fatal(err)
		}
		rows, err := v.table(o.Kind())
		if err != nil {
			t.Fatal(err)
		}
		want, err := rows.decode(raw)
		if err != nil {
			t.Fatal(err)
		}
		if got, err := known.decode(rows, raw); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s\n%+v, %v, want\n%+v", raw, got, err, want)
		}
	}
	if len(known) != 2 {
		t.Errorf("%d specs", len(known))
	}
	rows, _ := v.table(api.KindService)
	for _, text := range []string{`{"Spec":{`, `{"Spec":{"Name":1}}`, `{"Spec":{}`} {
		if o, err := known.decode(rows, []byte(text)); err == nil {
			t.Errorf("%s is read as %+v", text, o)
		}
	}
}

// TestOneChangePerObject checks that a transaction keeps only the last change to each object, however many
// objects it writes.
func TestOneChangePerObject(t *testing.T) {
	tx := New().Rehearse()
	for n := 1; n <= 3*fewChanges; n++ {
		for i := range n {
			if err := tx.Put(&api.Task{Meta: api.Meta{ID: strings.Repeat("t", i+1)}, Slot: n}); err != nil {
				t.Fatal(err)
			}
		}
		if len(tx.changes) != n {
			t.Fatalf("%d changes for %d objects", len(tx.changes), n)
		}
		for _, c := range tx.changes {
			var got api.Task
			if err := json.Unmarshal(c.Object, &got); err != nil || got.Slot != n || got.ID != c.ID {
				t.Fatalf("round %d, %s: %s, %v", n, c.ID, c.Object, err)
			}
		}
	}
}
