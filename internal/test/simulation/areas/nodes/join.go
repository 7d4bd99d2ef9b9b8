package nodes

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/internal/test/simulation/engine"
	"github.com/shoal-cluster/shoal/internal/test/simulation/play"
	"github.com/shoal-cluster/shoal/internal/test/simulation/story"
	"github.com/shoal-cluster/shoal/internal/test/simulation/world"
)

// nodeIDLabel is the container label that has the ID of the node that created the container.
const nodeIDLabel = "com.docker.swarm.node.id"

func (a *area) joinActions() []play.Action {
	return []play.Action{
		{Name: "node-add", Weight: 3, Draw: a.drawAdd, Do: a.shared(a.add)},
		{Name: "join-token-rotate", Weight: 1, Draw: drawTokenRotation, Do: rotateJoinToken},
	}
}

func (a *area) drawAdd(d *play.Draft) (story.Args, bool) {
	if a.plannedManagers(d)+a.plannedWorkers(d) >= 5 {
		return nil, false
	}
	role := play.OneOf(d, swarm.NodeRoleWorker, swarm.NodeRoleManager)
	if role == swarm.NodeRoleManager {
		a.planned.extraManagers++
	} else {
		a.planned.extraWorkers++
	}
	return sometimes(d, story.NewArgs("role", role), 0.6, "token", "labeled", "rotated", "revoked", "expired"), true
}

// add boots a new host, and joins it to the cluster. With "token", the host first tries a token of that kind.
func (a *area) add(r *play.Run, args story.Args) {
	if len(r.Hosts()) >= maxHosts {
		return
	}
	h, role := r.BootHost(), swarm.NodeRole(cmp.Or(args.Get("role"), "worker"))
	a.planJoin(h, role)
	switch kind := args.Get("token"); kind {
	case "":
	case "labeled":
		joinWithLabel(r, h, role)
	default:
		tryInvalidToken(r, h, role, kind)
	}
	a.join(r, h)
}

// planJoin notes that a host must give up its identity, if it has one, and join the cluster in a role.
func (a *area) planJoin(h *world.Host, role swarm.NodeRole) {
	id := h.NodeID()
	a.edit(h, func(m *member) { m.mustJoin, m.staleID, m.role = true, id, cmp.Or(role, swarm.NodeRoleWorker) })
}

// join makes one attempt to carry out planJoin, and reports whether the host is a working node.
func (a *area) join(r *play.Run, h *world.Host) bool {
	m := a.member(h)
	if !m.mustJoin {
		return true
	}
	if m.staleID != "" && h.NodeID() == m.staleID {
		runOn(h, "swarm", "leave", "--force")
		if h.NodeID() != "" {
			return false
		}
	}
	began := time.Now()
	if h.NodeID() == "" {
		h.SetOutsider(false)
		r.Join(h, m.role)
	}
	if h.NodeID() == "" || !world.Until(10*time.Second, func() bool { return isReady(r, h) }) {
		return false
	}
	if h.NodeID() == m.staleID {
		r.Violationf(joinChecker, "%s has joined again with the node ID %s that it had before", h.Name, m.staleID)
	}
	// A host whose data directory was lost still has the containers of its earlier node.
	if !world.Until(20*time.Second, func() bool { return !runsForeignTask(h) }) && isCalm(r, began) {
		r.Violationf(joinChecker, "%s has joined as a new node, but still runs a task of another node", h.Name)
	}
	r.Reach("event: a host joined")
	a.reinstate(h)
	return true
}

func runsForeignTask(h *world.Host) bool {
	id := h.NodeID()
	return slices.ContainsFunc(h.Engine.Containers(), func(c engine.Container) bool {
		return c.Running && c.Labels[play.TaskLabel] != "" && c.Labels[nodeIDLabel] != id
	})
}

func joinWith(r *play.Run, h *world.Host, token world.Outcome) world.Outcome {
	return runOn(h, "swarm", "join", "--token", strings.TrimSpace(token.Stdout), r.Manager().Addr.String()+":2377")
}

// joinWithLabel joins a host with an additional token, and requires that the node gets the token's label.
func joinWithLabel(r *play.Run, h *world.Host, role swarm.NodeRole) {
	token := run(r, "swarm", "join-token", "--quiet", "--ttl", "1h", "--label", "pool=spot", string(role))
	if !token.OK() || !joinWith(r, h, token).OK() {
		return
	}
	if n, exists := nodeOf(r, h); exists && (n.Spec.Labels["pool"] != "spot" || n.Spec.Role != role) {
		r.Violationf(joinChecker, "%s has joined with a token for a %s with a label, but is a %s with the labels %v", h.Name, role, n.Spec.Role, n.Spec.Labels)
	}
}

// tryInvalidToken requires that a token admits no host after it was rotated, was revoked or has expired.
func tryInvalidToken(r *play.Run, h *world.Host, role swarm.NodeRole, kind string) {
	joinToken := func(flags ...string) world.Outcome {
		return run(r, append([]string{"swarm", "join-token", string(role)}, flags...)...)
	}
	var token world.Outcome
	var isInvalid bool
	switch kind {
	case "rotated":
		token = joinToken("--quiet")
		isInvalid = joinToken("--quiet", "--rotate").OK()
	case "revoked":
		token = joinToken("--quiet", "--label", "host="+h.Name)
		joinToken("--list")
		for _, extra := range r.State().Cluster().ExtraTokens {
			if extra.Labels["host"] == h.Name {
				isInvalid = joinToken("--revoke", extra.ID).OK()
			}
		}
	case "expired":
		token = joinToken("--quiet", "--ttl", "2s")
		time.Sleep(3 * time.Second)
		isInvalid = true
	}
	if !token.OK() || !isInvalid {
		return
	}
	r.Reach("checked: a host tried an invalid join token")
	if joinWith(r, h, token).OK() || h.NodeID() != "" {
		r.Violationf(joinChecker, "%s has joined with a token that was %s", h.Name, kind)
	}
}

func drawTokenRotation(d *play.Draft) (story.Args, bool) {
	return story.NewArgs("role", play.OneOf(d, "worker", "manager")), true
}

func rotateJoinToken(r *play.Run, args story.Args) {
	run(r, "swarm", "join-token", "--rotate", cmp.Or(args.Get("role"), "worker"))
}
