package volumes_test

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
)

const shopPath = "/srv/shop"

var (
	shopPathName = api.HostPathName("shop", shopPath)
	withFiles    = api.VolumeFacts{Exists: true, HasData: true}
)

func addLabel(name, value string) option {
	return func(s *swarm.ServiceSpec) {
		if s.Labels == nil {
			s.Labels = map[string]string{}
		}
		s.Labels[name] = value
	}
}

// binds mounts a host path at the same path, as a Compose project does. The suffix ":ro" makes the mount read-only.
func binds(path string) option {
	return func(s *swarm.ServiceSpec) {
		path, readOnly := strings.CutSuffix(path, ":ro")
		addLabel(api.StackLabel, "shop")(s)
		c := s.TaskTemplate.ContainerSpec
		c.Mounts = append(c.Mounts, mount.Mount{
			Type: mount.TypeBind, Source: path, Target: path, ReadOnly: readOnly, BindOptions: &mount.BindOptions{CreateMountpoint: true},
		})
	}
}

func withHostPaths(group api.DataGroup) option {
	value, _ := json.Marshal(group)
	return addLabel(api.HostPathsLabel, string(value))
}

func (w *world) setPath(path string, f api.VolumeFacts, nodeIDs ...string) {
	w.locked(func() {
		for _, id := range nodeIDs {
			w.nodes[id].dir(path).hostPath = &f
		}
	})
}

// deployWriter runs the service db on n2, with files in shopPath.
func (w *world) deployWriter(options ...option) {
	w.deploy("db", "n2", append(options, binds(shopPath))...)
	w.setPath(shopPath, withFiles, "n2")
}

// leaves drains the node of a service, and requires that the service runs on another one.
func (w *world) leaves(service, nodeID string) {
	w.t.Helper()
	w.availability(nodeID, swarm.NodeAvailabilityDrain)
	w.await(service+" has left "+nodeID, func() bool {
		on := w.runsOn(service)
		return len(on) == 1 && on[0] != nodeID
	})
}

func TestHostPathKeepsItsService(t *testing.T) {
	scenarios{
		"through an outage": func(w *world) {
			w.deployWriter()
			w.lose("n2")
			w.waits("db", "is on node n2")
			w.reconnect("n2")
			w.change("db", restarted)
			w.rest()
			w.runs("db", "n2")
		},
		"after the service was removed": func(w *world) {
			w.deployWriter()
			w.removeService("db")
			time.Sleep(time.Hour)
			w.setPath(shopPath, api.VolumeFacts{Exists: true, HasData: true, Modified: time.Now()}, "n1", "n3")
			w.create("postgres", binds(shopPath))
			w.runs("postgres", "n2")
		},
		"when its machine joins again": func(w *world) {
			w.deployWriter()
			w.runs("db", w.rejoin("n2"))
		},
		"after a restore of the cluster": func(w *world) {
			w.deployWriter()
			w.restoreCluster(w.saveCluster())
			w.change("db", restarted)
			w.rest()
			w.runs("db", "n2")
		},
		"until the files are on the node of a new constraint": func(w *world) {
			w.deployWriter()
			w.change("db", constrained("node.hostname==n3"))
			w.waits("db", "is on node n2")
			w.setPath(shopPath, withFiles, "n3")
			w.runs("db", "n3")
		},
		"with a new constraint that its reader does not have": func(w *world) {
			w.deployWriter()
			w.create("web", binds(shopPath+":ro"))
			w.rest()
			w.removeService("db")
			time.Sleep(time.Minute)
			w.create("db", binds(shopPath), constrained("node.hostname==n3"))
			w.waits("db", "is on node n2")
			w.setPath(shopPath, withFiles, "n3")
			w.runs("db", "n3")
			w.runs("web", "n3")
		},
		"that once had a constraint for another node": func(w *world) {
			w.deployWriter()
			w.create("worker", binds(shopPath), constrained("node.hostname==n3"))
			w.runs("worker", "n3")
			w.change("worker", constrained("node.hostname==n2"))
			w.runs("worker", "n2")
			w.change("worker", constrained())
			w.rest()
			w.lose("n2")
			w.waits("worker", "is on node n2")
		},
		"while its disk is missing": func(w *world) {
			w.deployWriter()
			w.setPath(shopPath, api.VolumeFacts{HasData: true, Lost: "the disk at /srv is not mounted"}, "n2")
			w.change("db", restarted)
			w.shows(shopPathName, api.VolumeStateMissing, "Mount the disk", "shoal volume confirm")
			w.setPath(shopPath, withFiles, "n2")
			w.shows(shopPathName, "ready")
		},
		"until a user chooses another node": func(w *world) {
			w.deployWriter()
			w.create("web", binds(shopPath+":ro"))
			w.runs("web", "n2")
			if w.move(shopPathName, "n3") == nil || w.setHome(shopPathName, "n3", false) == nil {
				w.t.Fatal("the services may leave their files")
			}
			w.setPath(shopPath, withFiles, "n3")
			w.must(w.setHome(shopPathName, "n3", false))
			w.runs("db", "n3")
			w.runs("web", "n3")
			w.rest()
		},
		"and its volume": func(w *world) {
			w.deployWriter(mounts("shop_data", "shoal.copies=3"))
			w.copied("shop_data", "n1", "n3")
			if err := w.move("shop_data", "n3"); err == nil || !strings.Contains(err.Error(), shopPath) {
				w.t.Fatalf("the move must name the host path: %v", err)
			}
			w.lose("n2")
			time.Sleep(time.Hour)
			w.shows("shop_data", "down", "no automatic failover", shopPath)
			w.must(w.failOver("shop_data", "n3", false))
			w.ends("shop_data", false, "the files in /srv/shop stay on node n2")
			w.reconnect("n2")
			w.runs("db", "n3")
			w.rest()
		},
		"if only some nodes mount the network file system": func(w *world) {
			w.setPath(shopPath, api.VolumeFacts{Exists: true, HasData: true, Network: true}, "n3")
			w.create("db", binds(shopPath), replicas(2))
			w.runs("db", "n3", "n3")
		},
	}.run(t)
}

func TestHostPathPinsNothing(t *testing.T) {
	observed := func(f api.VolumeFacts) func(*world) {
		return func(w *world) {
			w.setPath(shopPath, f, "n1", "n2", "n3")
			w.create("db", binds(shopPath), replicas(3))
			w.runs("db", "n1", "n2", "n3")
			w.rest()
		}
	}
	scenarios{
		"a network file system": observed(api.VolumeFacts{Exists: true, HasData: true, Network: true}),
		"a socket":              observed(api.VolumeFacts{Exists: true, Special: true}),
		"an empty directory": func(w *world) {
			w.deploy("db", "n2", binds(shopPath))
			w.leaves("db", "n2")
			w.rest()
		},
		"an empty directory beside a volume": func(w *world) {
			w.deploy("db", "n2", binds(shopPath), mounts("shop_data"))
			w.rest()
			w.must(w.move("shop_data", "n3"))
			w.runs("db", "n3")
			w.rest()
		},
		"with the label": func(w *world) {
			w.deployWriter()
			w.change("db", addLabel(api.NoHomeLabel, shopPath))
			w.leaves("db", "n2")
		},
		"in a stack file of an imported cluster": func(w *world) {
			w.assignHomes(false)
			w.setPath(shopPath, withFiles, "n2")
			w.deploy("db", "n2", binds(shopPath), beforeHostHomes)
			w.leaves("db", "n2")
		},
		"a stack's service that was scaled up": func(w *world) {
			w.setPath(shopPath, withFiles, "n2")
			w.deploy("db", "n2", binds(shopPath), beforeHostHomes)
			w.change("db", replicas(3))
			w.runs("db", "n1", "n2", "n3")
		},
		"a stack's empty directory on a node that is down": func(w *world) {
			w.setPath(shopPath, emptyDirectory, "n1", "n2", "n3")
			w.deploy("db", "n2", binds(shopPath), beforeHostHomes)
			w.rest()
			w.lose("n2")
			time.Sleep(time.Minute)
			w.reconnect("n2")
			w.rest()
			if home := w.volume(shopPathName).Home; home == "n2" {
				w.t.Error("the service has waited for its node")
			}
		},
		"one replica on each node": func(w *world) {
			w.create("db", binds(shopPath), replicas(3), func(s *swarm.ServiceSpec) { s.TaskTemplate.Placement = &swarm.Placement{MaxReplicas: 1} })
			w.runs("db", "n1", "n2", "n3")
		},
		"constraints for different nodes": func(w *world) {
			w.create("primary", binds(shopPath), constrained("node.hostname==n1"))
			w.create("standby", binds(shopPath), constrained("node.hostname==n3"))
			w.runs("primary", "n1")
			w.runs("standby", "n3")
			w.rest()
		},
	}.run(t)
}

func TestHostPathsAfterUpgrade(t *testing.T) {
	simulate(t, 3, func(w *world) {
		w.assignHomes(false)
		w.deploy("app", "n1", binds(shopPath), beforeHostHomes)
		w.deploy("worker", "n2", binds(shopPath), beforeHostHomes)
		w.deploy("web", "n3", binds(shopPath+":ro"), beforeHostHomes)
		w.deploy("proxy", "n3", binds(shopPath+":ro"), binds("/srv/log"), beforeHostHomes)
		w.setPath("/srv/log", withFiles, "n3")
		w.setPath(shopPath, withFiles, "n1", "n2")
		w.beginHostHomes()
		w.rest()
		if n := w.View().Tasks.Len(); n != 4 {
			w.t.Fatalf("the upgrade has replaced tasks: there are %d", n)
		}
		if warnings := w.status(shopPathName).Warnings; len(warnings) != 1 || !strings.Contains(warnings[0], "service proxy, worker") {
			w.t.Errorf("warnings: %q", warnings)
		}
		w.change("web", restarted)
		w.runs("web", "n1")
		w.crash("n3")
		time.Sleep(time.Minute)
		w.runs("proxy", "n3")
		w.availability("n2", swarm.NodeAvailabilityDrain)
		w.waits("worker", "is on node n2")
	})
}

func TestSwarmServiceStaysWithItsHostPath(t *testing.T) {
	for _, stack := range []string{"shop", ""} {
		simulate(t, 3, func(w *world) {
			w.assignHomes(false)
			w.deploy("db", "n2", binds(shopPath), beforeHostHomes, addLabel(api.StackLabel, stack))
			w.setPath(shopPath, withFiles, "n2")
			w.stopLeader()
			w.assignHomes(true)
			w.lead()
			w.rest()
			if n := w.View().Tasks.Len(); n != 1 {
				w.t.Fatalf("the adoption has replaced the task: there are %d", n)
			}
			w.availability("n2", swarm.NodeAvailabilityDrain)
			w.waits("db", "is on node n2")
		})
	}
}

func TestBoundVolume(t *testing.T) {
	bound := api.VolumeFacts{Exists: true, Driver: "none", HostPath: shopPath}
	changedDevice := func(s *swarm.ServiceSpec) {
		options := map[string]string{"type": "none", "o": "bind", "device": "/srv/other"}
		s.TaskTemplate.ContainerSpec.Mounts[0].VolumeOptions.DriverConfig = &mount.Driver{Options: options}
	}
	followsEngine := func(change option) func(*world) {
		return func(w *world) {
			w.setPath("media", bound, "n1", "n3")
			w.setPath(shopPath, withFiles, "n3")
			// A rollback is the only request that may name another device than the engine has.
			spec := controltest.Spec("db", mounts("media"), addLabel(api.StackLabel, "shop"), withHostPaths(api.DataGroup{}), change)
			_, err := serviceapi.Restore(w.ctx, w.Control, nil, serviceapi.Restored{Spec: spec})
			w.must(err)
			w.runs("db", "n3")
			if got := w.status("media").HostPath; got != shopPath {
				w.t.Errorf("the volume has the path %q", got)
			}
		}
	}
	external := followsEngine(func(*swarm.ServiceSpec) {})
	scenarios{
		"external":                    external,
		"the file has another device": followsEngine(changedDevice),
		"the home node has lost the engine's volume": func(w *world) {
			external(w)
			w.setPath("media", api.VolumeFacts{}, "n3")
			w.restoreCluster(w.saveCluster())
			time.Sleep(time.Minute)
			if v := w.volume("media"); v.Home != "n3" || v.HostPath != shopPath || v.State != api.VolumeReady {
				w.t.Errorf("the record is %+v", v)
			}
		},
	}.run(t)
}

func TestGroupGetsOneHome(t *testing.T) {
	chain := func(w *world, constraints ...string) (home string) {
		a, b := controltest.Spec("a", mounts("one")), controltest.Spec("b", mounts("two"))
		c := controltest.Spec("c", mounts("one"), mounts("two"), mounts("three"), constrained(constraints...))
		create := w.deployment(&a, &b, &c)
		create(a)
		create(b)
		w.rest()
		home = w.runsOn("a")[0]
		create(c)
		w.runs("c", home)
		return home
	}
	scenarios{
		"the link is created last": func(w *world) { chain(w) },
		"the last service has a constraint": func(w *world) {
			chain(w, "node.hostname==n3")
			w.runs("a", "n3")
		},
		"the last service has data": func(w *world) {
			w.plant("n3", "three")
			chain(w)
			w.runs("a", "n3")
		},
		"the reader of a subdirectory is created first": func(w *world) {
			group := withHostPaths(api.DataGroup{Data: []api.GroupData{{Name: shopPathName, HostPath: shopPath}}})
			w.deploy("web", "n2", binds(shopPath+"/public:ro"), group)
			w.create("app", binds(shopPath), group)
			w.runs("app", "n2")
			w.rest()
		},
		"another project reads the path": func(w *world) {
			w.deployWriter()
			w.create("proxy", binds(shopPath+":ro"), addLabel(api.StackLabel, "edge"))
			w.runs("proxy", "n2")
			w.leaves("proxy", "n2")
		},
		"one path has files on all nodes": func(w *world) {
			w.setPath("/a/log", withFiles, "n2", "n3")
			w.setPath("/a/log", api.VolumeFacts{Exists: true, HasData: true, Modified: time.Now()}, "n1")
			w.setPath(shopPath, withFiles, "n2")
			w.create("db", binds("/a/log"), binds(shopPath), mounts("shop_data"))
			w.runs("db", "n2")
			w.rest()
		},
	}.run(t)
}
