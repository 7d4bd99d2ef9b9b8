// Package sidecars is the area of the simulation that deploys, changes and crashes a group of sidecars. It has the checker
// "sidecars", and decides whether the group has converged.
package sidecars

import (
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/simulation/play"
	"github.com/shoal-cluster/shoal/internal/test/simulation/story"
	"github.com/shoal-cluster/shoal/internal/test/simulation/world"
)

const (
	checker = "sidecars"
	stack   = "pod"
	// These are the services of the group. vpn is the main service, and logs shares no namespace.
	vpn, proxy, app, logs = "pod_vpn", "pod_proxy", "pod_app", "pod_logs"
	publishedPort         = 7480
)

// stackFile has an app behind a VPN client, with a database proxy and a log shipper.
const stackFile = `
services:
  vpn:
    image: VPN_IMAGE
    environment: [SIM_APP=port=1194]
    healthcheck: {test: [CMD, check], interval: 1s}
    ports: ["7480:80"]
    deploy: {MODE, update_config: {order: ORDER, failure_action: ON_FAILURE}}
  proxy:
    image: PROXY_IMAGE
    environment: [SIM_APP=port=5432]
    healthcheck: {test: [CMD, check], interval: 1s}
    network_mode: service:vpn
    ipc: service:vpn
    depends_on: {vpn: {condition: service_healthy}}
  app:
    image: APP_IMAGE
    environment: ["SIM_APP=ready=2s,stop=1s"]
    network_mode: service:vpn
    volumes: [VOLUME]
    depends_on: {proxy: {condition: service_healthy}}
    deploy: {update_config: {failure_action: ON_FAILURE}, resources: {reservations: {memory: 16M}}}
  logs:
    image: PROXY_IMAGE
    volumes_from: ["app:ro"]
volumes: {data: }
`

// area is the state of this area in one story.
type area struct {
	// shape has the arguments of the draft's first deployment that later deployments must repeat.
	shape story.Args
	// deployed has the arguments of the last deployment.
	deployed atomic.Pointer[story.Args]
}

// New returns the area for one story.
func New() play.Area {
	a := &area{}
	return play.Area{
		Name: checker,
		Actions: []play.Action{
			{Name: "group-deploy", Weight: 4, Draw: a.drawDeployment, Do: a.deploy},
			{Name: "group-update", Weight: 6, Draw: drawUpdate, Do: update},
			{Name: "group-crash", Weight: 5, Draw: drawMember, Do: crash},
			{Name: "group-scale", Weight: 2, Draw: a.drawScale, Do: scale},
			{Name: "group-stop", Weight: 1, Draw: drawMember, Do: stopAndStart},
			{Name: "group-remove", Weight: 1, Draw: drawMember, Do: remove},
			{Name: "group-move", Weight: 3, Draw: drawHost, Do: move},
		},
		Begin:   a.begin,
		Watch:   watch,
		Repair:  a.repair,
		Settled: settled,
	}
}

func (a *area) begin(d *play.Draft) {
	a.shape = play.OneOf(d, story.NewArgs("replicas", 1, "volume", true), story.NewArgs("replicas", 1),
		story.NewArgs("replicas", 2), story.NewArgs("global", true))
	args, _ := a.drawDeployment(d)
	d.Add("group-deploy", args)
}

func (a *area) drawDeployment(d *play.Draft) (story.Args, bool) {
	args := a.shape.With("vpn", 1+d.IntN(2)).With("app", 1+d.IntN(2))
	return args.With("order", play.OneOf(d, "stop-first", "start-first")).With("failure", play.OneOf(d, "pause", "rollback")), true
}

func (a *area) deploy(r *play.Run, args story.Args) {
	a.deployed.Store(&args)
	deployStack(r, args)
}

// deployStack deploys the stack file that the arguments describe.
func deployStack(r *play.Run, args story.Args) world.Outcome {
	mode, volume := "replicas: "+args.Get("replicas"), "/logs"
	if args.Bool("global") {
		mode = "mode: global"
	}
	if args.Bool("volume") {
		volume = "data:/data"
	}
	file := strings.NewReplacer(
		"VPN_IMAGE", r.Image("web:"+args.Get("vpn")), "APP_IMAGE", r.Image("web:"+args.Get("app")),
		"PROXY_IMAGE", r.Image("web:1"),
		"MODE", mode, "VOLUME", volume, "ORDER", args.Get("order"), "ON_FAILURE", args.Get("failure"),
	).Replace(stackFile)
	outcome := r.Manager().Run(world.Command{Args: []string{"stack", "deploy", "--timeout", "70s", "-c", "-", stack}, Stdin: file})
	if args.Bool("must-succeed") && !outcome.OK() {
		r.Violationf(checker, "the deployment has failed: %s", outcome)
	}
	return outcome
}

// repair deploys working images again, and resumes the updates that a fault has paused.
func (a *area) repair(r *play.Run) {
	args := a.deployed.Load()
	if args == nil {
		return
	}
	// The last fault may have ended just now, so the managers may not accept commands yet.
	world.Until(time.Minute, func() bool {
		for _, h := range r.Hosts() {
			node := h.Node()
			isManager := node != nil && node.Role == swarm.NodeRoleManager && h.DaemonResponds()
			if isManager && !h.Run(world.Command{Args: []string{"node", "ls"}, Quiet: true}).OK() {
				return false
			}
		}
		return r.Shoal("service", "ls").OK()
	})
	outcome := deployStack(r, *args)
	tags := map[string]string{logs: "1", app: args.Get("app"), proxy: "1", vpn: args.Get("vpn")}
	for _, name := range []string{logs, app, proxy, vpn} {
		command := []string{"service", "update", "--detach"}
		// If the registry lookup fails, a deployment is refused, so even a broken image stays. The manual prescribes these flags.
		if strings.Contains(outcome.Stderr, "cannot look up image") {
			command = append(command, "--no-resolve-image", "--image", r.Image("web:"+tags[name]))
		}
		r.Shoal(append(command, name)...)
	}
}

func drawMember(d *play.Draft) (story.Args, bool) {
	return story.NewArgs("name", play.OneOf(d, vpn, vpn, app, app, proxy, logs)), true
}

func drawUpdate(d *play.Draft) (story.Args, bool) {
	args, _ := drawMember(d)
	return args.With("image", play.OneOf(d, "web:3", "web:4", "web:5", "missing:1", "crash:1")), true
}

func update(r *play.Run, args story.Args) {
	command := []string{"service", "update", "--no-resolve-image", "--image", r.Image(args.Get("image")), args.Get("name")}
	r.Manager().Run(world.Command{Args: command, Timeout: 40 * time.Second})
}

func crash(r *play.Run, args story.Args) {
	if running := r.Running(args.Get("name")); len(running) > 0 {
		c := running[r.IntN(len(running))]
		c.Host.Engine.Exit(c.ID, 1)
	}
}

func (a *area) drawScale(d *play.Draft) (story.Args, bool) {
	return story.NewArgs("replicas", d.IntN(4)), !a.shape.Bool("volume") && !a.shape.Bool("global")
}

func scale(r *play.Run, args story.Args) {
	r.Shoal("service", "scale", "--detach", fmt.Sprint(vpn, "=", args.Int("replicas")))
}

func stopAndStart(r *play.Run, args story.Args) {
	r.Shoal("service", "stop", args.Get("name"))
	r.Shoal("service", "start", "--detach", args.Get("name"))
}

func remove(r *play.Run, args story.Args) { r.Shoal("service", "rm", args.Get("name")) }

func drawHost(d *play.Draft) (story.Args, bool) { return story.NewArgs("host", d.Host()), true }

// move sends the group to a host, by moving the volume of a sidecar or by a constraint of a sidecar.
func move(r *play.Run, args story.Args) {
	if _, hasVolume := r.State().Volumes.One(store.ByName, stack+"_data"); hasVolume {
		r.Shoal("volume", "move", stack+"_data", args.Get("host"))
		return
	}
	r.Shoal("service", "update", "--detach", "--constraint-add", "node.hostname=="+args.Get("host"), app)
}
