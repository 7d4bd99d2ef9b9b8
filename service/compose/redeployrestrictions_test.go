package compose

import (
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"
)

func TestRedeploymentAddsNoPostponedRestriction(t *testing.T) {
	load := func(value string) *Stack {
		file := "services: {db: {image: x, network_mode: none, environment: [A=" + value + "]}}"
		project, err := Load(t.Context(), Input{Name: "shop", Files: []string{"-"}, Stdin: strings.NewReader(file), Alone: true})
		if err != nil {
			t.Fatal(err)
		}
		stack, err := project.Stack("shop")
		if err != nil || len(stack.Services[0].Restrictions) != 1 {
			t.Fatalf("got %+v, %v", stack, err)
		}
		return stack
	}
	earlier := load("1")
	got, err := redeployment([]*Stack{earlier}, load("2"), nil, []swarm.ServiceSpec{earlier.Services[0].Spec})
	if err != nil || len(got.Services) != 1 || len(got.Services[0].Restrictions) > 0 {
		t.Errorf("got %+v, %v", got, err)
	}
}
