package httpapi

import (
	"strings"
	"testing"
)

func TestVariablesOfPreviews(t *testing.T) {
	const file = "services: {web: {image: 'app:1', " + idle + ", hostname: 'h${NAME:?}', user: '${PASSWORD:?}'}}"
	u := newProjectUser(t, map[string]string{"shop/compose.yaml": file})
	password := func(stack string) string {
		return strings.TrimSpace(u.output("shop", "service inspect --format {{.Spec.TaskTemplate.ContainerSpec.User}} "+stack+"_web", 0))
	}
	const up = "up --pull never --preview "
	u.run("shop", "env set NAME=production PASSWORD=from-an-earlier-release", 0)
	u.run("shop", "up --pull never", 0)
	u.run("shop", "env set --previews NAME=preview", 0, "previews of stack shop: set NAME")
	u.run("shop", up+"a", 1, "Previews do not get PASSWORD from stack shop", "--generate PASSWORD")

	u.run("shop", "env set --generate PASSWORD", 0, "kept PASSWORD")
	u.run("shop", up+"a --dry-run", 0)
	u.run("shop", up+"a", 0)
	u.run("shop", "env set PASSWORD=rotated", 0)
	u.run("shop", up+"b", 0)
	u.run("shop", "service inspect shop--a_web", 0, "hpreview", "!production", "!from-an-earlier-release")
	u.run("shop", "env ls --previews", 0, "deployed", "!PASSWORD")
	first := password("shop--a")
	u.run("shop", up+"a", 0)
	if again, other := password("shop--a"), password("shop--b"); len(first) != 64 || again != first || other == first {
		t.Errorf("one preview has had %q and %q, and the other has %q", first, again, other)
	}

	t.Setenv("NAME", "caller")
	t.Setenv("PASSWORD", "typed")
	u.run("shop", up+"c", 0)
	u.run("shop", "service inspect shop--c_web", 0, "hcaller", "typed")
}
