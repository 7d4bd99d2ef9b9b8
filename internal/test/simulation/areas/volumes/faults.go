package volumes

import (
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/volume"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/simulation/engine"
	"github.com/shoal-cluster/shoal/internal/test/simulation/play"
	"github.com/shoal-cluster/shoal/internal/test/simulation/story"
	"github.com/shoal-cluster/shoal/internal/test/simulation/world"
)

func (a *area) faultActions() []play.Action {
	return []play.Action{
		{Name: "volume-wipe", Weight: 12, Draw: a.drawWipe, Do: a.wipe},
		{Name: "replica-wipe", Weight: 4, Draw: a.drawReplicaWipe, Do: a.wipeReplica},
		{Name: "docker-prune", Weight: 3, Draw: drawPrune, Do: a.prune},
		{Name: "home-lost", Weight: 6, Draw: a.drawHomeLost, Do: loseHome},
		{Name: "home-stop", Weight: 6, Draw: a.drawHomeStop, Do: a.stopHome},
	}
}

// drawWipe adds the loss of a volume's data, and then some of the operations that could spread the loss.
func (a *area) drawWipe(d *play.Draft) (story.Args, bool) {
	s, ok := a.needData(d)
	if !ok {
		return nil, false
	}
	args := story.NewArgs("volume", s.Volume)
	switch play.OneOf(d, "running", "running", "running", "running", "stopped", "stopped", "off") {
	case "running": // The database writes again at once, so the volume is small but not empty.
		args = args.With("how", play.OneOf(d, emptied, emptied, emptied, emptied, replaced))
	case "stopped":
		args = args.With("how", play.OneOf(d, emptied, replaced, replaced, removed)).With("stop", s.Name)
	case "off":
		args = args.With("how", play.OneOf(d, emptied, replaced)).With("reboot", true)
	}
	meetsBackup, meetsTransfer := d.Chance(0.5), hasSeveralHosts(d) && d.Chance(0.7)
	if meetsBackup {
		a.needBackup(d, s)
	}
	if meetsTransfer {
		a.needReplica(d, s)
	}
	a.planned.destroyed(s)
	addSoon(d, "volume-wipe", args)
	if meetsBackup {
		d.AddStep(story.Step{Wait: d.Between(time.Second, 4*time.Second), Action: "volume-backup", Args: story.NewArgs("volume", s.Volume, "keep", 1)})
	}
	if meetsTransfer {
		d.Add("replica-wait", story.NewArgs("volume", s.Volume, "next", true))
	}
	switch {
	case d.Chance(0.15) && !s.Job && !s.Global:
		addSoon(d, "db-restart", restartArgs(d, s))
	case d.Chance(0.15) && hasSeveralHosts(d):
		addSoon(d, "volume-move", moveArgs(d, s))
	}
	return nil, false
}

// wipe destroys the data of a volume on its home node. With "stop", that service is stopped meanwhile. With "reboot",
// the host is switched off meanwhile.
func (a *area) wipe(r *play.Run, args story.Args) {
	name, how := args.Get("volume"), args.Get("how")
	h := homeOf(r, name)
	if h == nil {
		return
	}
	if args.Has("stop") {
		defer stopService(r, args.Get("stop"))()
		time.Sleep(3 * time.Second)
	}
	if args.Bool("reboot") {
		defer powerOff(r, h)()
	}
	awaitQuiet()
	records, containers := recordsOn(h, name), containersOn(h, name)
	if destroy(h, name, h.Engine.VolumePath(name), how) {
		r.Tracef("%s: volume %s is %s", h.Name, name, how)
		a.homeDestroyed(r, h, name, how, records, containers)
	}
}

func (a *area) drawReplicaWipe(d *play.Draft) (story.Args, bool) {
	s, ok := preferring(d, a.planned.isReplicated)
	if !ok || !hasSeveralHosts(d) {
		return nil, false
	}
	args := story.NewArgs("volume", s.Volume, "how", play.OneOf(d, emptied, replaced, removed))
	if d.Chance(0.2) {
		a.needReplica(d, s)
		return args, true
	}
	// The damage matters most if the replica is needed before the next transfer.
	a.needFailover(d, s)
	addSoon(d, "replica-wipe", args)
	d.Add("home-lost", homeLostArgs(d, s))
	return nil, false
}

// wipeReplica destroys the first replica of a volume.
func (a *area) wipeReplica(r *play.Run, args story.Args) {
	name := args.Get("volume")
	v, ok := r.State().Volumes.One(store.ByName, name)
	if !ok || len(v.Copies) == 0 {
		return
	}
	awaitQuiet()
	if h := r.HostOfNode(v.Copies[0].NodeID); h != nil && destroy(h, replicaPrefix+name, replicaDir(h, name), args.Get("how")) {
		r.Tracef("%s: the replica of volume %s is %s", h.Name, name, args.Get("how"))
		a.replicaDestroyed(name)
	}
}

// destroy destroys a directory in a Docker volume, and reports whether it could.
func destroy(h *world.Host, name, dir, how string) bool {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return false
	}
	switch how {
	case removed:
		containers := containersOn(h, name)
		if slices.ContainsFunc(containers, func(c engine.Container) bool { return c.Running || c.Started.IsZero() }) {
			return false
		}
		for _, c := range containers {
			callEngine(h, http.MethodDelete, "/containers/"+c.ID)
		}
		return callEngine(h, http.MethodDelete, "/volumes/"+name).Code == http.StatusNoContent
	case replaced:
		world.Must(os.RemoveAll(dir))
		world.Must(os.Mkdir(dir, 0o755))
	default:
		for _, entry := range entries {
			world.Must(os.RemoveAll(filepath.Join(dir, entry.Name())))
		}
	}
	return true
}

// callEngine sends a request to a host's engine, as the docker command on that host would.
func callEngine(h *world.Host, method, path string) (response *httptest.ResponseRecorder) {
	response = httptest.NewRecorder()
	defer func() {
		switch failure := recover(); failure {
		case nil:
		case http.ErrAbortHandler: // The engine is not running.
			response.Code = http.StatusServiceUnavailable
		default:
			panic(failure)
		}
	}()
	h.Engine.Handler().ServeHTTP(response, httptest.NewRequestWithContext(context.Background(), method, path, nil))
	return response
}

func drawPrune(d *play.Draft) (story.Args, bool) {
	s, ok := d.Service(hasVolume)
	return sometimes(d, nil, 0.6, "stop", s.Name), ok
}

// prune does what a nightly "docker system prune --volumes" does on all hosts, with an engine that also prunes named
// volumes. With "stop", that service is stopped meanwhile.
func (a *area) prune(r *play.Run, args story.Args) {
	if args.Has("stop") {
		defer stopService(r, args.Get("stop"))()
	}
	for _, h := range r.Hosts() {
		for _, c := range h.Engine.Containers() {
			if !c.Running && !c.Started.IsZero() && slices.ContainsFunc(c.Mounts, func(m engine.Mount) bool { return m.Volume != "" }) {
				callEngine(h, http.MethodDelete, "/containers/"+c.ID)
			}
		}
		before := map[string][]string{}
		for _, name := range volumesOn(h, "*") {
			before[name] = recordsOn(h, name)
		}
		var report volume.PruneReport
		response := callEngine(h, http.MethodPost, "/volumes/prune?filters="+url.QueryEscape(`{"all":{"true":true}}`))
		if response.Code == http.StatusOK {
			world.Must(json.Unmarshal(response.Body.Bytes(), &report))
		}
		for _, name := range report.VolumesDeleted {
			a.pruned(r, h, name, before[name])
		}
	}
}

// pruned checks that a volume that a prune has removed is not one that shoal created to keep data.
func (a *area) pruned(r *play.Run, h *world.Host, name string, records []string) {
	r.Tracef("%s: the prune removes volume %s", h.Name, name)
	a.mu.Lock()
	isProtected := a.ledger(name).host == h && len(records) > 0 && !a.unprotected[mountOf{h.Name, name}]
	a.mu.Unlock()
	_, _, isAside := api.ParseAsideName(name)
	if isProtected || isAside || strings.HasPrefix(name, replicaPrefix) || strings.HasPrefix(name, api.TrashPrefix) {
		r.Violationf(dataChecker, "a prune has removed volume %s from %s", name, h.Name)
	}
	a.homeDestroyed(r, h, name, removed, records, nil)
}

func (a *area) drawHomeLost(d *play.Draft) (story.Args, bool) {
	s, ok := preferring(d, a.planned.isReplicated)
	if ok && hasSeveralHosts(d) && d.Chance(0.75) {
		a.needFailover(d, s)
		if d.Chance(0.4) {
			d.Add("db-stay", story.NewArgs("name", s.Name))
		}
	}
	return homeLostArgs(d, s), ok
}

func homeLostArgs(d *play.Draft, s play.Service) story.Args {
	args := story.NewArgs("volume", s.Volume, "for", d.Between(12*time.Second, play.OneOf(d, 20*time.Second, 40*time.Second)))
	args = sometimes(d, args, 0.5, "cut", true)
	return sometimes(d, args, 0.35, "failover", d.Between(3*time.Second, 12*time.Second))
}

// loseHome cuts the power of a volume's home node, or with "cut" its network. With "failover", the operator asks
// for a failover after that time.
func loseHome(r *play.Run, args story.Args) {
	h := homeOf(r, args.Get("volume"))
	if h == nil {
		return
	}
	until := time.Now().Add(args.Duration("for"))
	if args.Bool("cut") {
		defer r.CutOff(h)()
	} else {
		defer powerOff(r, h)()
	}
	if args.Has("failover") {
		time.Sleep(args.Duration("failover"))
		run(r, "volume", "failover", args.Get("volume"))
	}
	time.Sleep(time.Until(until))
}

// powerOff switches a host off until the returned function is called, and for two seconds longer.
func powerOff(r *play.Run, h *world.Host) (end func()) {
	endFault := r.BeginFault(h, h.KeepOff)
	return func() {
		time.Sleep(2 * time.Second)
		endFault()
	}
}
