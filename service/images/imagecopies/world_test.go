package imagecopies

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/cluster/store"
)

const (
	copyTime  = time.Second
	imageSize = 100 << 20
)

// engine is the container engine of a simulated node.
type engine struct {
	images    map[string]string // platform of each image, by image ID
	store     api.ImageStore
	copyError error
	asked     int
	// stored has the time at which each image is complete in the content store.
	stored map[string]time.Time
}

// world is a leader with simulated nodes that runs on the synctest clock. Images whose ID contains "arm" are
// arm64 images.
type world struct {
	t          *testing.T
	store      *store.Store
	controller *Controller
	depose     func()

	mu      sync.Mutex
	engines map[string]*engine
	copies  []string // one "imageID>node" entry for each image copy that was started
	running int
}

func inWorld(t *testing.T, nodes string, test func(*world)) {
	synctest.Test(t, func(t *testing.T) {
		w := &world{t: t, store: store.New(), engines: map[string]*engine{}}
		for id := range strings.FieldsSeq(nodes) {
			w.join(id)
		}
		w.lead()
		defer func() { w.depose() }()
		test(w)
	})
}

func (w *world) lead() {
	ctx, cancel := context.WithCancel(w.t.Context())
	var done sync.WaitGroup
	c := New(w.store, w, zap.NewNop())
	done.Go(func() { _ = c.Run(ctx) })
	w.controller = c
	w.depose = func() {
		cancel()
		done.Wait()
	}
}

func (w *world) update(change func(*store.Tx) error) {
	w.t.Helper()
	if err := w.store.Update(w.t.Context(), change); err != nil {
		w.t.Fatal(err)
	}
}

func (w *world) put(objects ...api.Object) {
	w.t.Helper()
	w.update(func(tx *store.Tx) (err error) {
		for _, o := range objects {
			err = errors.Join(err, tx.Put(o))
		}
		return err
	})
}

func platformOf(name string) string {
	if strings.Contains(name, "arm") {
		return "linux/arm64"
	}
	return "linux/amd64"
}

func (w *world) join(id string) {
	n := &api.Node{Meta: api.Meta{ID: id}, Status: swarm.NodeStatus{State: swarm.NodeStateReady}}
	n.Spec.Availability = swarm.NodeAvailabilityActive
	n.Description = swarm.NodeDescription{Hostname: id, Platform: swarm.Platform{OS: "linux", Architecture: "x86_64"}}
	if strings.Contains(id, "arm") {
		n.Description.Platform.Architecture = "aarch64"
	}
	w.mu.Lock()
	w.engines[id] = &engine{images: map[string]string{}, stored: map[string]time.Time{}, store: api.ImageStore{Disk: api.FileSystem{Size: 20 << 30, Used: 10 << 30, Free: 10 << 30}}}
	w.mu.Unlock()
	w.put(n)
}

func (w *world) editNode(id string, edit func(*api.Node)) {
	n, _ := w.store.View().Nodes.Get(id)
	n = api.Clone(n)
	edit(n)
	w.put(n)
}

func (w *world) setState(id string, state swarm.NodeState) {
	w.editNode(id, func(n *api.Node) { n.SetStatus(swarm.NodeStatus{State: state}, time.Now()) })
}

func (w *world) setAvailability(id string, a swarm.NodeAvailability) {
	w.editNode(id, func(n *api.Node) { n.Spec.Availability = a })
}

func (w *world) label(id, key, value string) {
	w.editNode(id, func(n *api.Node) { n.Spec.Labels = map[string]string{key: value} })
}

func (w *world) editEngine(id string, edit func(*engine)) {
	w.mu.Lock()
	defer w.mu.Unlock()
	edit(w.engines[id])
}

func (w *world) build(nodeID, image string) {
	w.editEngine(nodeID, func(e *engine) { e.images[image] = platformOf(image) })
}

func (w *world) prune(nodeID string) { w.editEngine(nodeID, func(e *engine) { clear(e.images) }) }

func specOf(service string, constraints ...string) swarm.ServiceSpec {
	spec := swarm.ServiceSpec{Annotations: swarm.Annotations{Name: service, Labels: map[string]string{api.StackLabel: "shop"}}}
	spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{Image: api.BuildRepository("shop", service) + ":tag"}
	spec.TaskTemplate.Placement = &swarm.Placement{Constraints: constraints}
	return spec
}

// deploy creates or updates a service without creating tasks. ids is a space-separated list of image IDs.
func (w *world) deploy(service, ids string, constraints ...string) *api.Revision {
	r := &api.Revision{Meta: api.Meta{ID: api.NewID()}, ServiceID: service, Spec: specOf(service, constraints...)}
	r.Images = api.ImageSet{IDs: strings.Fields(ids), Built: true}
	s := &api.Service{Meta: api.Meta{ID: service}}
	if old, ok := w.store.View().Services.Get(service); ok {
		s = api.Clone(old)
	}
	s.Spec, s.PreviousRevision, s.Revision = r.Spec, s.Revision, r.ID
	w.put(r, s)
	return r
}

func (w *world) addTask(r *api.Revision, nodeID string, state swarm.TaskState) {
	w.put(&api.Task{
		Meta: api.Meta{ID: api.NewID()}, ServiceID: r.ServiceID, Revision: r.ID, NodeID: nodeID,
		DesiredState: swarm.TaskStateRunning, Status: swarm.TaskStatus{State: state},
	})
}

func (w *world) isUp(nodeID string) bool {
	n, ok := w.store.View().Nodes.Get(nodeID)
	return ok && isReady(n)
}

func (w *world) ImageInventory(_ context.Context, nodeID string, q api.ImageQuestion) (api.ImageInventory, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	e := w.engines[nodeID]
	e.asked++
	out := api.ImageInventory{Held: map[string]api.HeldImage{}}
	for _, id := range q.IDs {
		if platform, ok := e.images[id]; ok {
			out.Held[id] = api.HeldImage{Platform: platform, Size: imageSize}
		}
	}
	for _, id := range q.Keep {
		if e.stored[id].IsZero() {
			e.stored[id] = time.Now().Add(copyTime)
		}
		out.Storing = out.Storing || time.Now().Before(e.stored[id])
	}
	for _, id := range q.IDs {
		if at, ok := e.stored[id]; ok && !time.Now().Before(at) {
			out.Held[id] = api.HeldImage{Platform: platformOf(id), Size: imageSize, Stored: true}
		}
	}
	if q.Store {
		out.Store = api.Clone(&e.store)
	}
	return out, nil
}

func (w *world) CopyImage(ctx context.Context, nodeID string, c api.ImageCopy) error {
	id := c.IDs[slices.IndexFunc(c.IDs, func(id string) bool { return platformOf(id) == platformOf(nodeID) })]
	w.mu.Lock()
	w.copies = append(w.copies, id+">"+nodeID)
	w.running++
	if w.running > copiesAtOnce {
		w.t.Errorf("%d copies run at once", w.running)
	}
	w.mu.Unlock()
	duration := copyTime
	if id == "huge" {
		duration = time.Hour
	}
	notify.Sleep(ctx, duration)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.running--
	if err := errors.Join(ctx.Err(), w.engines[nodeID].copyError); err != nil {
		return err
	}
	for other, e := range w.engines {
		if e.images[id] != "" && w.isUp(other) {
			w.engines[nodeID].images[id] = e.images[id]
			return nil
		}
	}
	return errors.New("no node has it")
}

// wait advances the time by d, and returns the image copies that were started during that time.
func (w *world) wait(d time.Duration) []string {
	time.Sleep(d)
	synctest.Wait()
	w.mu.Lock()
	defer w.mu.Unlock()
	copies := w.copies
	w.copies = nil
	return copies
}

// after advances the time by d, and checks which image copies were started during that time.
func (w *world) after(d time.Duration, want ...string) {
	w.t.Helper()
	if got := w.wait(d); !slices.Equal(slices.Sorted(slices.Values(got)), want) {
		w.t.Fatalf("copies %q, want %q", got, want)
	}
}

// questions returns how often each node was queried for its images since the previous call.
func (w *world) questions() map[string]int {
	w.mu.Lock()
	defer w.mu.Unlock()
	asked := map[string]int{}
	for id, e := range w.engines {
		asked[id], e.asked = e.asked, 0
	}
	maps.DeleteFunc(asked, func(_ string, n int) bool { return n == 0 })
	return asked
}

// reports checks that the controller reports exactly one problem, which contains text. If text is "", it
// checks that there are no problems.
func (w *world) reports(text string) {
	w.t.Helper()
	got := w.controller.Problems()
	if text == "" && len(got) == 0 {
		return
	}
	if text == "" || len(got) != 1 || !strings.Contains(fmt.Sprint(got), text) {
		w.t.Fatalf("problems %+v, want %q", got, text)
	}
}
