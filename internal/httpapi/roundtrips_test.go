package httpapi

import (
	"context"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/records/deployments"
)

// maxRoundTrips is the number of round trips that an everyday command may need, however many services the project has.
const maxRoundTrips = 8

// roundGate answers the requests of a round only when all of them have arrived. So a client that passes it has sent the
// requests of each round together, and no others.
type roundGate struct {
	harness *harness

	mu     sync.Mutex
	rounds [][]string // rounds[0] has the requests that are missing in the current round.
	open   chan struct{}
}

var objectID = regexp.MustCompile(`/[0-9a-z]{25}\b`)

func (g *roundGate) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	h := g.harness
	request := r.Method + " " + objectID.ReplaceAllString(apiVersionPrefix.ReplaceAllString(r.URL.Path, ""), "/ID")
	// Nothing waits for a heartbeat.
	isHeartbeat := request == "GET /shoal/stacks/shop" && r.Header.Get(api.DeploymentHeader) != ""
	if !isHeartbeat {
		g.pass(request)
	}
	if request == "GET /shoal/deployments/ID" { // Over a slow link, the deployment has ended by now.
		hasEnded := func(v *store.View) bool { return deployments.InProgress(v, "shop") == nil }
		_ = h.node.Control().Await(r.Context(), hasEnded, api.KindDeployment)
	}
	h.handler.ServeHTTP(w, r)
}

func (g *roundGate) pass(request string) {
	t := g.harness.t
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	select {
	case <-g.arrive(request):
	case <-ctx.Done():
		t.Errorf("the client waits for %s before it sends the rest of the round", request)
	}
}

// arrive returns a channel that is closed when the request's round is complete.
func (g *roundGate) arrive(request string) <-chan struct{} {
	g.mu.Lock()
	defer g.mu.Unlock()
	open := g.open
	if len(g.rounds) > 0 && slices.Contains(g.rounds[0], request) {
		i := slices.Index(g.rounds[0], request)
		g.rounds[0] = slices.Delete(g.rounds[0], i, i+1)
	} else {
		g.harness.t.Errorf("unexpected request %s", request)
		g.rounds = nil
	}
	if len(g.rounds) == 0 || len(g.rounds[0]) == 0 {
		g.rounds = g.rounds[min(1, len(g.rounds)):]
		close(open)
		g.open = make(chan struct{})
	}
	return open
}

// inRounds checks that the commands of run send exactly the given requests, with one round trip for each list.
func (u projectUser) inRounds(run func(projectUser), rounds ...[]string) {
	u.Helper()
	if len(rounds) > maxRoundTrips {
		u.Errorf("%d round trips are more than %d", len(rounds), maxRoundTrips)
	}
	gate := &roundGate{harness: u.harness, open: make(chan struct{})}
	for _, round := range rounds {
		gate.rounds = append(gate.rounds, slices.Clone(round))
	}
	u.recorder = &writeRecorder{socket: u.harness.socket + api.NewID()[:4]}
	u.harness.serveAt(u.recorder.socket, gate)
	run(u)
	gate.mu.Lock()
	defer gate.mu.Unlock()
	if len(gate.rounds) > 0 {
		u.Errorf("these requests were not sent: %q", gate.rounds)
	}
}

func TestRoundTrips(t *testing.T) {
	const services = 40
	var file strings.Builder
	var names []string
	file.WriteString("services:\n")
	for i := range services - 1 {
		names = append(names, fmt.Sprint("s", i))
		fmt.Fprintf(&file, "  s%d: {image: 'app:1', ports: ['%d:80'], %s}\n", i, 8000+i, idle)
	}
	fmt.Fprintf(&file, "  web: {image: 'app:1', ports: ['80:80'], depends_on: [%s], %s}\n", strings.Join(names, ", "), idle)
	fmt.Fprintf(&file, "  tool: {image: 'app:1', profiles: [tools], depends_on: [web], %s}\n", idle)
	u := newProjectUser(t, map[string]string{"shop/compose.yaml": file.String()})
	u.run("shop", "up --pull never", 0)

	const stack = "/shoal/stacks/shop"
	var (
		first = []string{
			"GET " + stack + "/inputs", "GET " + stack + "/origin", "GET /shoal/git-stacks/shop", "GET /shoal/protected-stacks", "GET /shoal/warnings",
		}
		turn    = []string{"GET " + stack}
		project = []string{"GET /services", "GET /tasks"}
		before  = append([]string{"GET " + stack + "/down"}, project...)
		plan    = []string{"POST " + stack + "/deployments/preview"}
		submit  = []string{"POST " + stack + "/deployments"}
		result  = []string{"GET /shoal/deployments/ID"}
	)
	u.inRounds(func(u projectUser) { u.run("shop", "up", 0) },
		first,
		[]string{"POST " + stack + "/announcements"},
		[]string{"GET " + stack + "/deployments"},
		plan, submit, result,
		[]string{"GET /services", "GET /shoal/http/routes", "GET /info"},
		append(slices.Repeat([]string{"GET /shoal/explain/ID"}, services), "GET /nodes/ID"),
	)
	u.inRounds(func(u projectUser) { u.prepareRun("shop", "web") },
		first, turn, before, plan, plan, submit, result, []string{"POST /shoal/services/shop_web/run-like"})
	u.prepareRun("shop", "--pull never tool") // A new service also looks for the containers of Docker Compose.
	u.inRounds(func(u projectUser) { u.prepareRun("shop", "--pull never tool") },
		first, turn, before, plan, submit, result, project, []string{"POST /shoal/services/shop_tool/run-like"})
}
