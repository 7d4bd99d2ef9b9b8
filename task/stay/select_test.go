package stay

import (
	"maps"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
)

const password = "the-password-of-the-till"

// state returns a node state with three services: till has shoal.stay and runs on this node and on a peer,
// web does not have shoal.stay, and far has shoal.stay and runs only on the peer.
func state() *api.NodeState {
	closed := &api.Network{}
	closed.Spec.DriverConfiguration = &swarm.Driver{Options: map[string]string{api.OptionEncrypted: ""}}
	s := &api.NodeState{
		Index: 7, ClusterID: "c", Node: &api.Node{Meta: api.Meta{ID: "here", Version: 7}},
		Networks:   map[string]*api.Network{"open": {}, "closed": closed},
		Peers:      map[string]api.Peer{"peer": {NodeID: "peer", Down: true}},
		GossipKeys: secret.NewAllBytes([][]byte{{1}}), Addresses: []netip.Prefix{netip.MustParsePrefix("192.0.2.9/24")},
		Tasks: map[string]*api.Assignment{}, Endpoints: map[string]*api.Endpoint{}, Remotes: map[string]*api.Remote{},
		Files: map[string]*api.File{}, Pieces: map[string]*api.Chunk{},
	}
	on := []api.Attachment{{NetworkID: "open"}, {NetworkID: "closed"}}
	add := func(service, node string, stay bool) {
		id := service + "@" + node
		if s.Endpoints[service] == nil {
			s.Endpoints[service] = &api.Endpoint{ServiceID: service, ServiceName: service, HTTP: map[string]string{api.HTTPLabel: service + ".test"}}
		}
		e := s.Endpoints[service]
		e.Backends = append(e.Backends, api.Backend{TaskID: id, NodeID: node, Networks: on, Stay: stay})
		if node != "here" {
			s.Remotes[id] = &api.Remote{TaskID: id, NodeID: node, Networks: on}
			return
		}
		r := &api.Revision{}
		r.Spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{Secrets: []*swarm.SecretReference{{SecretID: service, SecretName: service}}}
		t := &api.Task{Meta: api.Meta{ID: id}, DesiredState: swarm.TaskStateRunning, Status: swarm.TaskStatus{State: swarm.TaskStateRunning}}
		s.Tasks[id] = &api.Assignment{Task: t, Revision: r, Stay: stay, RegistryAuth: secret.New("a"), ClusterAuth: secret.New("b"), MountAuths: map[string][]secret.Value{"r": {secret.New("c")}}}
		s.Files[service], s.Pieces[service] = &api.File{Pieces: []string{service}}, &api.Chunk{Data: secret.NewBytes([]byte(password))}
	}
	add("till", "here", true)
	add("till", "peer", true)
	add("web", "here", false)
	add("web", "peer", false)
	add("far", "peer", true)
	return s
}

func expectKeys[V any](t *testing.T, what string, m map[string]V, want ...string) {
	t.Helper()
	if got := slices.Sorted(maps.Keys(m)); !slices.Equal(got, want) {
		t.Errorf("%s: %v, want %v", what, got, want)
	}
}

func TestSelect(t *testing.T) {
	all := state()
	certificates := api.TLSCertificates{"till.test": {}, "web.test": {}, "far.test": {}}
	r := selectRecord(all, certificates, false)
	s := Staying(r.Last)
	expectKeys(t, "tasks", s.Tasks, "till@here")
	expectKeys(t, "files", s.Files, "till")
	expectKeys(t, "chunks", s.Pieces, "till")
	expectKeys(t, "remotes", s.Remotes, "far@peer", "till@peer")
	expectKeys(t, "endpoints", s.Endpoints, "far", "till", "web")
	if a := s.Tasks["till@here"]; !a.RegistryAuth.IsZero() || !a.ClusterAuth.IsZero() || a.MountAuths != nil {
		t.Errorf("credentials are kept: %+v", a)
	}
	if s.Addresses != nil || s.GossipKeys != nil || s.Peers["peer"].Down || len(s.Endpoints["web"].Backends) > 0 {
		t.Errorf("too much is kept: %+v", s)
	}
	own, other := s.Endpoints["till"].Backends[0], s.Endpoints["till"].Backends[1]
	if len(own.Networks) != 2 || len(other.Networks) != 1 || other.Networks[0].NetworkID != "open" || len(s.Remotes["till@peer"].Networks) != 1 {
		t.Errorf("an encrypted network is to end at this node: %+v, %+v", own, other)
	}
	if len(all.Endpoints["till"].Backends[1].Networks) != 2 || len(all.Remotes["till@peer"].Networks) != 2 || all.Node.Version != 7 {
		t.Error("the managers' state was changed")
	}
	expectKeys(t, "certificates", r.Certificates, "till.test")

	all.Node.Underlay.Addr = netip.MustParseAddr("198.19.0.2")
	if r := Staying(all).Remotes["till@peer"]; len(r.Networks) != 2 {
		t.Errorf("a node that keeps its key reaches only %+v", r.Networks)
	}

	all.Tasks["till@here"].Task.DesiredState = swarm.TaskStateShutdown
	if r := selectRecord(all, certificates, false); len(r.Certificates)+len(r.Last.Files)+len(r.Last.Pieces) > 0 {
		t.Errorf("a worker without the label saves secrets: %+v", r)
	}
	all.Node.Spec.Labels = map[string]string{api.StayLabel: "true"}
	expectKeys(t, "certificates of a node with the label", selectRecord(all, certificates, false).Certificates, "far.test", "till.test")
}

// TestFieldsAreDecided fails when NodeState gets a new field. selectRecord must keep the field if networks, the
// routing mesh or DNS need it.
func TestFieldsAreDecided(t *testing.T) {
	kept := []string{"ClusterID", "DataPathPort", "AddrPools", "Underlay", "Node", "Tasks", "Networks", "Endpoints", "Remotes", "Peers", "Files", "Pieces", "TrustedProxies", "PrivateSource", "Console", "AppLogins", "TaskDefaults", "Index", "OfflineSecrets"}
	dropped := []string{"CertificateVersion", "GossipKeys", "Trust", "WireGuardFrom", "ImageGC", "ImageLimit", "LogLimits", "Addresses"}
	for _, f := range reflect.VisibleFields(reflect.TypeFor[api.NodeState]()) {
		if !slices.Contains(kept, f.Name) && !slices.Contains(dropped, f.Name) {
			t.Errorf("is NodeState.%s kept after a reboot? Change selectRecord, and list it here", f.Name)
		}
	}
}

func TestHeldTasks(t *testing.T) {
	withVolume := func(location api.DataLocation) func(*api.Assignment) {
		return func(a *api.Assignment) { a.Task.Volumes, a.Data = []api.TaskVolume{{Name: "data"}}, location }
	}
	for name, c := range map[string]struct {
		change func(*api.Assignment)
		why    string
	}{
		"only copy of a volume":        {withVolume(api.DataOnlyHere), ""},
		"replicated volume":            {withVolume(api.DataAlsoElsewhere), "failed over"},
		"volume under an old leader":   {withVolume(""), "failed over"},
		"replicated volume that stays": {func(a *api.Assignment) { a.Stay, a.Data = true, api.DataAlsoElsewhere }, ""},
		"exclusive":                    {func(a *api.Assignment) { a.Revision.Spec.Labels = map[string]string{api.ExclusiveLabel: "true"} }, "exclusive"},
		"no restarts": {func(a *api.Assignment) {
			a.Revision.Spec.TaskTemplate.RestartPolicy = &swarm.RestartPolicy{Condition: swarm.RestartPolicyConditionNone}
		}, "restart condition"},
		"network storage": {func(a *api.Assignment) {
			options := &mount.VolumeOptions{DriverConfig: &mount.Driver{Name: "nfs"}}
			a.Revision.Spec.TaskTemplate.ContainerSpec.Mounts = []mount.Mount{{Type: mount.TypeVolume, Source: "data", VolumeOptions: options}}
		}, "failed over"},
		"secret": {func(a *api.Assignment) {
			a.Revision.Spec.TaskTemplate.ContainerSpec.Secrets = []*swarm.SecretReference{{SecretID: "web"}}
		}, "--offline-secrets"},
		"project files": {func(a *api.Assignment) {
			a.Revision.Spec.Labels = map[string]string{api.ProjectFilesLabel: `[{"Source":"site","Target":"/site"}]`}
			target := &swarm.SecretReferenceFileTarget{Name: api.ProjectMount{Source: "site"}.PartTarget(0)}
			a.Revision.Spec.TaskTemplate.ContainerSpec.Secrets = []*swarm.SecretReference{{SecretID: "web", File: target}}
		}, ""},
	} {
		s := state()
		a := s.Tasks["web@here"]
		a.Revision.Spec.TaskTemplate.ContainerSpec.Secrets = nil
		c.change(a)
		why := heldTasks(selectRecord(s, nil, false).Last)["web@here"]
		if !strings.Contains(why, c.why) || (why == "") != (c.why == "") {
			t.Errorf("%s: %q, want %q", name, why, c.why)
		}
	}
}
