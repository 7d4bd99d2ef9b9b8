// Package fullbackups is the area of the simulation in which the operator backs up everything, and restores a stack or the
// cluster. Its checker "full-backups" asks whether each container finds the data of the backup. Its checker "moments" compares
// each time of a continuous backup with the code and the data that the stacks had then.
package fullbackups

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/internal/test/simulation/engine"
	"github.com/shoal-cluster/shoal/internal/test/simulation/play"
	"github.com/shoal-cluster/shoal/internal/test/simulation/story"
	"github.com/shoal-cluster/shoal/internal/test/simulation/world"
	"github.com/shoal-cluster/shoal/task/volume/backup"
	"github.com/shoal-cluster/shoal/task/volume/target"
)

const (
	checker  = "full-backups"
	stack    = "vault"
	copyName = "rehearsal"
	// targetDir and passphrase belong to the story's target for scheduled backups.
	targetDir  = "full-backups"
	passphrase = "a passphrase for everything"
	// project has two groups of volumes.
	project = `services:
  db: {image: %[1]q, restart: always, volumes: ["data:/data", "log:/log"], deploy: {placement: {constraints: [node.hostname==h1]}}}
  files: {image: %[1]q, restart: always, volumes: ["uploads:/data", "cache:/cache"], depends_on: [db], deploy: {placement: {constraints: [node.hostname==%[3]s]}}}
  web: {image: %[2]q, restart: always, ports: ["8191:80"], depends_on: [db]}
volumes: {data: {}, log: {}, uploads: {}, cache: {labels: {shoal.backup: "false"}}}
`
)

// area is the state of this area in one story.
type area struct {
	mu sync.Mutex
	// written has the records of each volume of the stack and its copy, by the volume's name.
	written map[string][]string
	// saved has those that were written before the last backup began, and later those that were written after its end.
	saved, later map[string][]string
	hasBackup    bool
	// isBackupKnown is false if the last backup command has failed. That backup may still be saved at a later time.
	isBackupKnown bool
	// isUndoing is true once the operator has asked to return the stack to the backup.
	isUndoing bool
}

// New returns the area for one story.
func New() play.Area {
	a := &area{written: map[string][]string{}, saved: map[string][]string{}, later: map[string][]string{}}
	c := newContinuous()
	return play.Area{
		Name: "fullbackups",
		Actions: append(c.actions(), []play.Action{
			{Name: "vault-deploy", Do: deploy},
			{Name: "full-backup", Do: a.save},
			{Name: "full-backup-stop", Do: stopSchedule},
			{Name: "vault-restore", Do: a.restoreStack},
			{Name: "full-restore-plan", Do: planRestores},
			{Name: "full-backup-verify", Do: verify},
			{Name: "full-restore-repeat", Do: repeatRestore},
		}...),
		Watch: func(r *play.Run) {
			c.watch(r)
			r.Hooks.Engine = append(r.Hooks.Engine, func(_ *world.Host, event engine.Event) { a.observe(r, event) })
		},
		Check: func(r *play.Run) {
			a.check(r)
			c.check(r)
		},
	}
}

// Command returns a subcommand of "shoal backup" for the story's target, which all hosts share.
func Command(r *play.Run, verb string, more ...string) []string {
	return append([]string{"backup", verb, r.Dir(targetDir), "--passphrase-file", passphraseFile(r)}, more...)
}

func passphraseFile(r *play.Run) string {
	file := filepath.Join(r.Dir(stack), "passphrase")
	world.Must(os.WriteFile(file, []byte(passphrase+"\n"), 0o600))
	return file
}

// run runs a command, and reports whether it has succeeded. With "must-succeed", its failure is a violation.
func run(r *play.Run, args story.Args, command ...string) bool {
	outcome := r.Shoal(command...)
	if args.Bool("must-succeed") && !outcome.OK() {
		r.Violationf(checker, "%q has failed: %s", strings.Join(command, " "), outcome)
	}
	return outcome.OK()
}

// deploy puts one group of volumes on h1, and the other on the host that "files" names.
func deploy(r *play.Run, args story.Args) {
	file := filepath.Join(r.Dir(stack), "compose.yaml")
	world.Must(os.WriteFile(file, fmt.Appendf(nil, project, r.Image("db:1"), r.Image("web:1"), args.Get("files")), 0o644))
	run(r, story.NewArgs("must-succeed", true), "up", "--project-name", stack, "--file", file, "--timeout", "70s")
}

// CreateCatalog creates the catalog at the target, unless it exists. A catalog that shoal creates takes half a second of
// processor time to open, which hundreds of crash points cannot afford.
func CreateCatalog(r *play.Run) { createCatalog(r, api.BackupTarget{URL: r.Dir(targetDir)}) }

func createCatalog(r *play.Run, at api.BackupTarget) {
	ctx := context.Background()
	objects, err := target.Open(ctx, target.ConfigOf(at))
	world.Must(err)
	objects.Enter(backup.ClusterFolder)
	_, err = backup.Open(ctx, objects, backup.Options{
		Volume:     backup.CatalogName,
		Passphrase: secret.New(passphrase),
		ClusterID:  r.State().Cluster().ID,
		Write:      true,
		WorkFactor: 1,
	})
	world.Must(err)
	world.Must(objects.Close())
}

func (a *area) save(r *play.Run, args story.Args) {
	CreateCatalog(r)
	a.mu.Lock()
	before := map[string][]string{}
	for key, records := range a.written {
		before[key] = slices.Clone(records)
	}
	a.isBackupKnown, a.isUndoing = false, false
	clear(a.later)
	a.mu.Unlock()
	command := Command(r, "save", "--all", "--keep", "1")
	if every := args.Get("every"); every != "" {
		command = append(command, "--every", every)
	}
	if !run(r, args, command...) {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.saved = before
	a.hasBackup, a.isBackupKnown = true, true
}

func stopSchedule(r *play.Run, args story.Args) {
	run(r, args, Command(r, "ls")...)
	run(r, args, Command(r, "save", "--all", "--every", "0")...)
}

// restoreStack returns the stack to the backup, or with "copy" makes a copy of it. With "deploy", a deployment arrives during
// the restore, and must wait for it.
func (a *area) restoreStack(r *play.Run, args story.Args) {
	// After a crash, a backup can continue without its command. The end state would then depend on timing.
	isSaving := func(t *api.FullBackupTarget) bool { return t.Run != nil }
	world.Until(2*time.Minute, func() bool { return !slices.ContainsFunc(slices.Collect(r.State().FullBackupTargets.All()), isSaving) })
	if args.Bool("copy") {
		run(r, args, Command(r, "restore", "--stack", stack, "--as", copyName)...)
		return
	}
	for _, key := range []string{"db", "files", "web"} {
		r.Facts.Begin(play.Fact{Kind: play.StopAsked, Service: stack + "_" + key})
	}
	a.mu.Lock()
	a.isUndoing = true
	a.mu.Unlock()
	command := Command(r, "restore", "--stack", stack, "--force")
	if !args.Bool("deploy") {
		run(r, args, command...)
		return
	}
	r.Shoal(append(command, "--wait-timeout", "1s")...)
	outcome := r.Shoal("up", "--project-name", stack, "--file", filepath.Join(r.Dir(stack), "compose.yaml"))
	if !outcome.OK() || !strings.Contains(outcome.Stdout+outcome.Stderr, "Waiting until stack "+stack+" is restored") {
		r.Violationf(checker, "the deployment has not waited for the restore: %s", outcome)
	}
}

// repeatRestore repeats the restore of the cluster, which must succeed however far the first command got.
func repeatRestore(r *play.Run, _ story.Args) {
	var outcome world.Outcome
	if !world.Until(time.Minute, func() bool { outcome = r.Shoal(Command(r, "restore")...); return outcome.OK() }) {
		r.Violationf(checker, "the repeated restore has failed: %s", outcome)
	}
}

func (a *area) observe(r *play.Run, event engine.Event) {
	owner, key, _ := strings.Cut(event.Volume, "_")
	isAboutRecords := event.Kind == engine.Opened || event.Kind == engine.Wrote
	if !isAboutRecords || owner != stack && owner != copyName || key == "cache" {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	name := event.Container.Name
	switch {
	case !strings.HasPrefix(event.Container.Labels[play.ServiceLabel], owner+"_"):
		r.Violationf(checker, "container %s uses volume %s of another stack", name, event.Volume)
	case event.Kind == engine.Wrote:
		a.written[event.Volume] = append(a.written[event.Volume], event.Record)
		if owner == stack && a.isBackupKnown && !a.isUndoing {
			a.later[event.Volume] = append(a.later[event.Volume], event.Record)
		}
	case event.Kind == engine.Opened && a.hasBackup:
		r.Reach("check: a container finds the data of a full backup")
		source := event.Volume
		if _, isSaved := a.saved[source]; !isSaved { // The copy was made from the last backup, and is not in it.
			source = stack + "_" + key
		}
		isFound := func(record string) bool { return slices.Contains(event.Records, record) }
		if lost := slices.DeleteFunc(slices.Clone(a.saved[source]), isFound); len(lost) > 0 {
			r.Violationf(checker, "container %s started without %d of %d saved records of volume %s", name, len(lost), len(a.saved[source]), event.Volume)
		}
		if (a.isUndoing || owner == copyName) && slices.ContainsFunc(a.later[source], isFound) {
			r.Violationf(checker, "container %s finds records in volume %s that are newer than the backup", name, event.Volume)
		}
		a.written[event.Volume] = slices.Clone(event.Records) // The next backup does not have the records that a restore has undone.
	}
}

// check requires that every backup and restore ends without a problem, and leaves nothing waiting.
func (a *area) check(r *play.Run) {
	checkVerifications(r)
	var problem string
	world.Until(2*time.Minute, func() bool {
		problem = ""
		v := r.State()
		for t := range v.FullBackupTargets.All() {
			if t.Run != nil || t.Outcome == nil || !t.Outcome.IsComplete() {
				problem = fmt.Sprintf("the last backup has not succeeded: %+v", t.Status().Outcome)
			}
		}
		for restore := range v.Restores.All() {
			if s := restore.Status; s.Phase != api.RestoreEnded || len(s.Problems) > 0 {
				problem = fmt.Sprintf("a restore is in the phase %s, with the problems %q", s.Phase, s.Problems)
			}
		}
		for s := range v.Services.All() {
			if s.AwaitsRestore || s.Spec.Labels[api.RestoringDataLabel] != "" {
				problem = "service " + s.Spec.Name + " still waits for a restore"
			}
		}
		return problem == ""
	})
	if problem != "" {
		r.Violationf(checker, "%s", problem)
	}
}
