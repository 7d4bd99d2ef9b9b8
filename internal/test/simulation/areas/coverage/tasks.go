package coverage

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/client"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/simulation/outside"
	"github.com/shoal-cluster/shoal/internal/test/simulation/play"
	"github.com/shoal-cluster/shoal/internal/test/simulation/story"
)

func taskActions() []action {
	return []action{
		{"try-exec", 2, nil, tryExec},
		{"try-logs", 1, nil, tryLogs},
		{"try-tools", 0, nil, tryTools},
		{"try-route", 2, drawRoute, tryRoute},
		{"try-site", 1, nil, trySite},
		{"try-route-errors", 1, nil, tryRouteErrors},
	}
}

// tryExec reads the log of a task, and runs commands in it.
func tryExec(t *trial, _ story.Args) {
	task := t.startService("", t.Image("web:1")).Labels[play.TaskLabel]
	t.expectText("the log of "+t.name, t.run("service logs NAME"), "web starts")
	output := call(t, func(ctx context.Context, c *client.Client) (string, error) {
		return textOf(c.TaskOutput(ctx, task, endpoint.TaskOutputParams{Stdout: true, Tail: "all"}))
	})
	t.expectText("the output of a task", output, "web starts")
	t.expectText("the output of a command", t.run("exec NAME echo hello"), "hello")
	failed := t.attempt("exec NAME exit 3", "")
	t.expect(failed.Code == 3, "a command has exited with 3, but shoal exec with %d", failed.Code)
}

// routeSettings has a value for each setting of routes, by the end of its label.
func routeSettings() story.Args {
	return story.NewArgs(
		"port", 80, "scheme", "http", "tls", "internal", "sticky", true, "health", "/health", "allow", "198.18.0.0/16", "strip", true,
		"timeout", "30s", "max-body", "10m", "forward-auth", "http://"+outside.IP+":9091/verify",
	)
}

func drawRoute(d *play.Draft) story.Args {
	args := slices.DeleteFunc(routeSettings(), func(story.Arg) bool { return d.Chance(0.6) })
	if d.Chance(0.3) {
		// The hash has the form of bcrypt, but belongs to no password.
		args = args.With("auth", "ann:$2y$05$"+strings.Repeat("a", 53)).With("strip-auth", true)
	}
	return args
}

// tryRoute creates a route. Each argument is a label below shoal.http.
func tryRoute(t *trial, step story.Args) {
	flags := "--label " + api.HTTPLabel + "=NAME.test/app"
	for _, arg := range step {
		flags += " --label " + api.HTTPLabel + "." + arg.Key + "=" + arg.Value
	}
	t.startService(flags, t.Image("web:1"))
	var found api.HTTPRoute
	t.expectSoon(10*time.Second, "the certificate for "+t.name+".test", func() bool {
		for _, route := range call(t, func(ctx context.Context, c *client.Client) ([]api.HTTPRoute, error) { return c.HTTPRoutes(ctx) }) {
			if route.Service == t.name {
				found = route
			}
		}
		return t.gaveUp || len(found.Certificates) > 0 && !found.Certificates[0].Until.IsZero()
	})
	t.expect(found.Tasks == 1 && strings.Contains(found.Rule, t.name+".test"), "the route of %s is wrong: %+v", t.name, found)
	t.expectText(`"shoal http ca"`, t.run("http ca"), "BEGIN CERTIFICATE")
}

// tryRouteErrors sends requests to a service that answers all of them with status 500.
func tryRouteErrors(t *trial, _ story.Args) {
	c := t.startService("--label "+api.HTTPLabel+"=NAME.test", t.Image("errors:1"))
	t.expectSoon(time.Minute, "the report of the errors of "+t.name, func() bool {
		s, exists := t.State().Services.One(store.ByName, t.name)
		if exists {
			c.Host.Mesh.Request(s.ID)
		}
		return exists && s.RouteErrors != nil
	})
}
