package stacks

import (
	"fmt"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/shoal-cluster/shoal/internal/test/simulation/engine"
	"github.com/shoal-cluster/shoal/internal/test/simulation/outside"
	"github.com/shoal-cluster/shoal/internal/test/simulation/play"
	"github.com/shoal-cluster/shoal/internal/test/simulation/story"
)

// followEvery is how often a service with automatic image updates asks the registry.
const followEvery = 10 * time.Second

// images records the images of the stacks in the registry.
type images struct {
	mu     sync.Mutex
	byName map[string]image
	codes  map[string]int // by digest
}

type image struct {
	code    int
	crashes bool
}

// imageName returns the repository and tag of the file's image. If the file builds, that is the base image.
func (f file) imageName() string {
	switch {
	case f.has(withLatest):
		return "apps/" + f.stack + ":latest"
	case f.flaw == flawCrash || f.flaw == flawMissing:
		return fmt.Sprintf("apps/%s:%d-%s", f.stack, f.code, f.flaw)
	}
	return fmt.Sprintf("apps/%s:%d", f.stack, f.code)
}

// of returns the full name of a file's image, and pushes the image if it is new and is not meant to be missing.
func (i *images) of(r *play.Run, f file) string {
	if _, pushed := i.find(f); !pushed && f.flaw != flawMissing {
		i.push(r, f)
	}
	return r.Registry.Host() + "/" + f.imageName()
}

func (i *images) push(r *play.Run, f file) {
	i.mu.Lock()
	defer i.mu.Unlock()
	if i.byName == nil {
		i.byName, i.codes = map[string]image{}, map[string]int{}
	}
	kind := engine.Web
	if f.flaw == flawCrash {
		kind = engine.Crash
	}
	spec := outside.ImageSpec{App: "kind=" + string(kind), Ports: []int{80}, Labels: map[string]string{codeLabel: strconv.Itoa(f.code)}}
	i.codes[r.Registry.Push(f.imageName(), spec)] = f.code
	i.byName[f.imageName()] = image{code: f.code, crashes: kind == engine.Crash}
}

// find returns the image that the file's tag has now.
func (i *images) find(f file) (image, bool) {
	i.mu.Lock()
	defer i.mu.Unlock()
	found, ok := i.byName[f.imageName()]
	return found, ok
}

// codeOf returns the number of the image in a service's spec, or 0 if the image is built or is not from this area.
func (i *images) codeOf(reference string) int {
	i.mu.Lock()
	defer i.mu.Unlock()
	_, digest, _ := strings.Cut(reference, "@")
	return i.codes[digest]
}

// works reports whether nothing is wrong with a file and its image at the moment.
func (a *area) works(f file) bool {
	found, pushed := a.images.find(f)
	return pushed && !found.crashes && (f.flaw == "" || f.flaw == flawMissing)
}

func (a *area) imageActions() []play.Action {
	return []play.Action{{Name: "stack-image-push", Weight: 5, Draw: a.drawPush, Do: a.pushImage}}
}

// drawPush moves the tag of a stack's image, or pushes the image that the stack's last file has named too early.
func (a *area) drawPush(d *play.Draft) (story.Args, bool) {
	name, ok := a.drawStack(d, func(name string) bool {
		return a.lastDraft(name).has(withLatest) || a.lastDraft(name).flaw == flawMissing
	})
	if !ok {
		return nil, false
	}
	f := file{stack: name, version: version{code: a.lastDraft(name).code}, flaw: flawMissing}
	if a.lastDraft(name).has(withLatest) {
		f = a.drawLatest(d, name)
	}
	return withIf(f.args(), d.Chance(0.7), "webhook", true), true
}

// drawLatest returns a file that stands for the next image of a tag that moves.
func (a *area) drawLatest(d *play.Draft, name string) file {
	return file{stack: name, version: version{code: a.newVersion()}, parts: withLatest, flaw: play.OneOf(d, "", flawCrash)}
}

// pushImage does what a CI job does: it pushes an image, and may then call the stack's webhook.
func (a *area) pushImage(r *play.Run, args story.Args) {
	f := fileOf(args)
	op := a.beginOperation(f.stack, operation{})
	a.images.push(r, f)
	a.endOperation(op)
	a.edit(f.stack, func(s *stack) { s.pushedAt = time.Now() })
	if args.Bool("webhook") {
		a.callWebhook(r, story.NewArgs("stack", f.stack))
	}
}
