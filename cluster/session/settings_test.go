package session

import (
	"encoding/json"
	"net/netip"
	"reflect"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
)

// The reasons why a change of a field needs no frame of its own.
const (
	constant   = "it does not change once the node has the object"
	reported   = "the node has reported it"
	leaderOnly = "only managers read it"
	collection = "it has objects with frames of their own, which other tests cover"
)

// notResent lists the fields whose change alone sends nothing to a node.
var notResent = map[string]string{
	"NodeState.Index":        "the commit frame has it",
	"NodeState.ClusterID":    constant,
	"NodeState.DataPathPort": constant,
	"NodeState.AddrPools":    constant,
	"NodeState.Node":         collection,
	"NodeState.Tasks":        collection,
	"NodeState.Networks":     collection,
	"NodeState.Endpoints":    collection,
	"NodeState.Remotes":      collection,
	"NodeState.Peers":        collection,
	"NodeState.Files":        collection,
	"NodeState.Pieces":       collection,

	"Assignment.Task":     collection,
	"Assignment.Revision": collection,

	"Task.Meta":         "its ID is constant, and its version also changes with the status",
	"Task.ServiceID":    constant,
	"Task.Slot":         constant,
	"Task.Home":         constant,
	"Task.NodeID":       constant,
	"Task.Generic":      constant,
	"Task.Attempts":     constant,
	"Task.Restarts":     constant,
	"Task.MustListen":   constant,
	"Task.Iteration":    constant,
	"Task.OneOff":       constant,
	"Task.Sidecar":      "only its owner changes, and only for a task that finds its owner by name and slot",
	"Task.Status":       reported,
	"Task.Reason":       reported,
	"Task.Unhealthy":    reported,
	"Task.Exposed":      reported,
	"Task.Listening":    reported,
	"Task.NotBefore":    leaderOnly,
	"Task.Failures":     leaderOnly,
	"Task.RestartCount": leaderOnly,
	"Task.Passed":       leaderOnly,
	"Task.Leave":        leaderOnly,
	"Task.Group":        leaderOnly,
	"Task.Confirmed":    leaderOnly,
	"Task.StartBy":      leaderOnly,
	"Task.ReplacedAt":   leaderOnly,
}

// TestEveryFieldReachesTheNode changes one field at a time, and checks that the node has the new value afterward.
func TestEveryFieldReachesTheNode(t *testing.T) {
	parts := map[reflect.Type]func(*api.NodeState) any{
		reflect.TypeFor[api.NodeState]():  func(s *api.NodeState) any { return s },
		reflect.TypeFor[api.Assignment](): func(s *api.NodeState) any { return s.Tasks["t1"] },
		reflect.TypeFor[api.Task]():       func(s *api.NodeState) any { return s.Tasks["t1"].Task },
	}
	listed := 0
	for typ, part := range parts {
		for field := range typ.Fields() {
			name := typ.Name() + "." + field.Name
			if notResent[name] != "" {
				listed++
				continue
			}
			valueIn := func(s *api.NodeState) reflect.Value { return reflect.ValueOf(part(s)).Elem().FieldByIndex(field.Index) }
			old, next := stateWithOneTask(), stateWithOneTask()
			fillIn(valueIn(next))
			next.Tasks["t1"].Revision.ID = next.Tasks["t1"].Task.Revision
			got := afterFrames(t, append(diff(nil, old), diff(old, next)...))
			if !reflect.DeepEqual(valueIn(got).Interface(), valueIn(next).Interface()) {
				t.Errorf("a change of %s does not reach the node: send it (settings, sameCommon or sameTask), or list it in notResent", name)
			}
		}
	}
	if listed != len(notResent) {
		t.Error("notResent lists a field that does not exist")
	}
}

func stateWithOneTask() *api.NodeState {
	assignment := &api.Assignment{
		Task:      &api.Task{Meta: api.Meta{ID: "t1"}, Revision: "r1"},
		Revision:  &api.Revision{Meta: api.Meta{ID: "r1"}},
		AllowFrom: new(""),
	}
	return &api.NodeState{Node: &api.Node{Meta: api.Meta{ID: "n1"}}, Tasks: map[string]*api.Assignment{"t1": assignment}}
}

// afterFrames returns the state of a node that has received the encoded frames.
func afterFrames(t *testing.T, frames []leaderFrame) *api.NodeState {
	t.Helper()
	a := newAssembly(welcome{})
	for _, sent := range frames {
		var received leaderFrame
		if err := json.Unmarshal(encode(sent), &received); err != nil {
			t.Fatal(err)
		}
		a.add(&received)
	}
	s, err := a.state(1)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// fillIn sets a value, and everything in it, to something other than zero.
func fillIn(v reflect.Value) {
	for _, sample := range []any{
		time.Unix(1, 0).UTC(), netip.MustParseAddr("192.0.2.1"), netip.MustParsePrefix("192.0.2.0/24"), secret.New("x"), secret.NewBytes([]byte("x")),
	} {
		if v.Type() == reflect.TypeOf(sample) {
			v.Set(reflect.ValueOf(sample))
			return
		}
	}
	switch kind := v.Kind(); {
	case v.CanInt():
		v.SetInt(1)
	case v.CanUint():
		v.SetUint(1)
	case v.CanFloat():
		v.SetFloat(1)
	case kind == reflect.Bool:
		v.SetBool(true)
	case kind == reflect.String:
		v.SetString("x")
	case kind == reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		fillIn(v.Elem())
	case kind == reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		fillIn(v.Index(0))
	case kind == reflect.Map:
		key, value := reflect.New(v.Type().Key()).Elem(), reflect.New(v.Type().Elem()).Elem()
		fillIn(key)
		fillIn(value)
		v.Set(reflect.MakeMap(v.Type()))
		v.SetMapIndex(key, value)
	case kind == reflect.Struct:
		for i := range v.NumField() {
			if v.Field(i).CanSet() {
				fillIn(v.Field(i))
			}
		}
	}
	if v.IsZero() {
		panic("fillIn needs a sample of " + v.Type().String())
	}
}
