package scheduler

import "testing"

func TestAFlappingNodeIsTheLastResort(t *testing.T) {
	flapping := testNode("a", gib, nil)
	flapping.Outages.Flapping = true
	s := New()
	s.SetNode(flapping)
	s.SetNode(testNode("b", gib, nil))
	pass := s.Pass(Request{ServiceID: "web"})
	for i := range 3 {
		if node, _, err := pass.Place(testTask(i)); node != "b" {
			t.Errorf("task %d is on %q: %v", i, node, err)
		}
	}
	pinned, err := ParseConstraints([]string{"node.id==a"})
	if err != nil {
		t.Fatal(err)
	}
	if node, _, err := s.Pass(Request{ServiceID: "db", Constraints: pinned}).Place(testTask(3)); node != "a" {
		t.Errorf("the pinned task is on %q: %v", node, err)
	}
}
