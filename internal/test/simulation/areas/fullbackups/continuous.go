package fullbackups

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/simulation/engine"
	"github.com/shoal-cluster/shoal/internal/test/simulation/outside"
	"github.com/shoal-cluster/shoal/internal/test/simulation/play"
	"github.com/shoal-cluster/shoal/internal/test/simulation/story"
	"github.com/shoal-cluster/shoal/internal/test/simulation/world"
)

// This file has the actions for a continuous backup. Its target is an S3 server, whose objects age in virtual time.

const (
	momentsChecker = "moments"
	s3Address      = outside.IP + ":9048"
	s3URL          = "s3://" + outside.S3Bucket + "/everything"
	// releaseLabel is the container label with the release of a journal.
	releaseLabel = "sim.journal-release"
	// journalProject has a database that writes the same records to two volumes.
	journalProject = `services:
  db:
    image: %q
    restart: always
    labels: {` + releaseLabel + `: %q}
    volumes: ["data:/data", "log:/log"]
    deploy: {placement: {constraints: [%q]}}
volumes: {data: {labels: {%[4]s}}, log: {labels: {%[4]s}}}
`
)

// continuous is the state of the continuous backup in one story.
type continuous struct {
	// s3 is nil until the backup is turned on.
	s3               *outside.S3
	requests, writes atomic.Int64

	mu       sync.Mutex
	journals map[string]*journal // by stack
	marks    map[string]time.Time
	// restores has the IDs of the restores that were seen, and expected what their databases must find, by volume.
	restores map[string]bool
	expected map[string]expectation
}

func newContinuous() *continuous {
	return &continuous{
		journals: map[string]*journal{},
		marks:    map[string]time.Time{},
		restores: map[string]bool{},
		expected: map[string]expectation{},
	}
}

func (c *continuous) actions() []play.Action {
	return []play.Action{
		{Name: "journal-deploy", Do: deployJournal},
		{Name: "journal-stop", Do: stopJournal},
		{Name: "journal-remove", Do: removeJournal},
		{Name: "moments-start", Do: c.start},
		{Name: "moments-stop", Do: stopMoments},
		{Name: "moments-change-state", Do: changeState},
		{Name: "moments-mark", Do: c.mark},
		{Name: "moments-restore", Do: c.restore},
		{Name: "moments-outage", Do: c.takeTargetDown},
		{Name: "moments-gap", Do: requireGap},
		{Name: "moments-requests", Do: c.countRequests},
		{Name: "moments-check", Do: c.checkNow},
	}
}

func (c *continuous) watch(r *play.Run) {
	r.Hooks.Engine = append(r.Hooks.Engine, func(_ *world.Host, event engine.Event) { c.observe(r, event) })
	r.Hooks.Commit = append(r.Hooks.Commit, func(_ context.Context, _ *world.Host, v *store.View) { c.committed(v) })
}

// ContinuousCommand is like Command, for the target of the continuous backup.
func ContinuousCommand(r *play.Run, verb string, more ...string) []string {
	return append([]string{"backup", verb, s3URL, "--passphrase-file", passphraseFile(r), "--s3-endpoint", "http://" + s3Address}, more...)
}

func s3Target() api.BackupTarget {
	return api.BackupTarget{
		URL:         s3URL,
		S3Endpoint:  "http://" + s3Address,
		S3AccessKey: outside.S3AccessKey,
		S3SecretKey: secret.New(outside.S3SecretKey),
	}
}

func mustRun(r *play.Run, command ...string) {
	run(r, story.NewArgs("must-succeed", true), command...)
}

// deployJournal deploys a "release" of the stack "name". With "on", it runs on that host. With "not-on", it runs on any
// other host. With "ha", its volumes fail over.
func deployJournal(r *play.Run, args story.Args) {
	constraint, labels := "node.platform.os==linux", ""
	if args.Has("on") {
		constraint = "node.hostname==" + args.Get("on")
	}
	if args.Has("not-on") {
		constraint = "node.hostname!=" + args.Get("not-on")
	}
	if args.Bool("ha") {
		labels = api.SettingPrefix + `ha: "true"`
	}
	name := args.Get("name")
	file := filepath.Join(r.Dir(name), "compose.yaml")
	world.Must(os.WriteFile(file, fmt.Appendf(nil, journalProject, r.Image("db:1"), cmp.Or(args.Get("release"), "1"), constraint, labels), 0o644))
	r.Facts.Begin(play.Fact{Kind: play.StopAsked, Service: name + "_db"})
	mustRun(r, "up", "--project-name", name, "--file", file, "--timeout", "70s")
}

func stopJournal(r *play.Run, args story.Args) {
	mustRun(r, "service", "scale", args.Get("name")+"_db=0")
}

func removeJournal(r *play.Run, args story.Args) {
	mustRun(r, "down", "--project-name", args.Get("name"), "--volumes")
}

// start turns the continuous backup on, and keeps its moments for the time in "span".
func (c *continuous) start(r *play.Run, args story.Args) {
	if c.s3 == nil {
		var err error
		c.s3, err = outside.NewS3(s3Address)
		world.Must(err)
		createCatalog(r, s3Target())
		c.s3.Observe(func(isChange bool) { c.served(r, isChange) })
	}
	mustRun(r, ContinuousCommand(r, "save", "--all", "--every", "1d", "--continuous", "--keep-continuous", args.Get("span"))...)
}

func (c *continuous) served(r *play.Run, isChange bool) {
	c.requests.Add(1)
	if !isChange {
		return
	}
	c.writes.Add(1)
	for _, hook := range r.Hooks.TargetChange {
		hook()
	}
}

func stopMoments(r *play.Run, _ story.Args) {
	mustRun(r, ContinuousCommand(r, "save", "--all", "--continuous=false")...)
}

// changeState makes the next moment need a new copy of the cluster's state, with a single commit.
func changeState(r *play.Run, _ story.Args) {
	r.Shoal("node", "update", "--label-add", "backed-up=true", "h1")
}

// mark gives the present time the name in "as".
func (c *continuous) mark(_ *play.Run, args story.Args) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.marks[args.Get("as")] = time.Now()
}

// restore returns the stack "name" to the mark "at", or makes the copy "as". With "gap", that must be refused.
func (c *continuous) restore(r *play.Run, args story.Args) {
	c.mu.Lock()
	at := c.marks[args.Get("at")]
	c.mu.Unlock()
	command := ContinuousCommand(r, "restore", "--stack", args.Get("name"), "--at", at.UTC().Format(time.RFC3339Nano), "--force")
	if args.Has("as") {
		command = append(command, "--as", args.Get("as"))
	}
	if !args.Bool("gap") {
		mustRun(r, command...)
	} else if outcome := r.Shoal(command...); outcome.OK() || !strings.Contains(outcome.Stderr, "has a gap") {
		r.Violationf(momentsChecker, "the restore to a time in a gap was not refused for that reason: %s", outcome)
	}
}

// takeTargetDown makes the target fail all requests for a while.
func (c *continuous) takeTargetDown(_ *play.Run, args story.Args) {
	if c.s3 != nil {
		c.s3.SetDown(true)
		defer c.s3.SetDown(false)
		time.Sleep(args.Duration("for"))
	}
}

// statusOf returns the status of the continuous backup, or nil if there is none.
func statusOf(v *store.View) *api.ContinuousStatus {
	for t := range v.FullBackupTargets.All() {
		if t.Plan.Target.URL == s3URL {
			return t.Continuous
		}
	}
	return nil
}

// requireGap requires that the cluster shows a gap of the stack "name", with a cause that contains the text in "why".
func requireGap(r *play.Run, args story.Args) {
	gaps := cmp.Or(statusOf(r.State()), &api.ContinuousStatus{}).Timeline.OpenGaps()
	isWanted := func(g api.TimelineGap) bool {
		return g.AffectsStack(args.Get("name")) && strings.Contains(g.Why, args.Get("why"))
	}
	if !slices.ContainsFunc(gaps, isWanted) {
		r.Violationf(momentsChecker, "the cluster does not show the gap with its cause; it shows %+v", gaps)
	}
}

// countRequests waits for a while. The target may get as many requests as "max" says, of which "writes" may change it.
func (c *continuous) countRequests(r *play.Run, args story.Args) {
	c.requests.Store(0)
	c.writes.Store(0)
	time.Sleep(args.Duration("for"))
	requests, writes := int(c.requests.Load()), int(c.writes.Load())
	r.Tracef("the target has got %d requests, of which %d were writes", requests, writes)
	if args.Has("max") && requests > args.Int("max") || args.Has("writes") && writes > args.Int("writes") {
		r.Violationf(momentsChecker, "the target has got %d requests, of which %d were writes, which is more than %s", requests, writes, args)
	}
}
