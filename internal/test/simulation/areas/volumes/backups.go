package volumes

import (
	"slices"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/simulation/play"
	"github.com/shoal-cluster/shoal/internal/test/simulation/story"
	"github.com/shoal-cluster/shoal/internal/test/simulation/world"
)

func (a *area) backupActions() []play.Action {
	return []play.Action{
		{Name: "volume-backup", Weight: 3, Draw: a.drawBackup, Do: a.backUp},
		{Name: "volume-restore", Weight: 4, Draw: a.drawRestore, Do: a.restore},
		{Name: "backup-rm", Weight: 1, Draw: a.drawBackedUp, Do: a.removeBackup},
		{Name: "backup-damage", Weight: 1, Draw: a.drawBackedUp, Do: a.damageBackup},
		{Name: "bucket-full", Weight: 1, Draw: a.drawFullBucket, Do: a.fillBucket},
	}
}

func (a *area) drawBackup(d *play.Draft) (story.Args, bool) {
	args, ok := drawVolume(d)
	if !ok {
		return nil, false
	}
	isFirst := !slices.Contains(a.planned.backedUp, args.Get("volume"))
	a.planned.backedUp = append(a.planned.backedUp, args.Get("volume"))
	if !isFirst {
		args = sometimes(d, args, 0.2, "target", "directory")
		args = sometimes(d, args, 0.15, "confirm-prune", true)
	}
	args = sometimes(d, args, 0.4, "every", "25s", "40s", "1d", "0")
	args = sometimes(d, args, 0.7, "keep", 1, 1, 2)
	args = sometimes(d, args, 0.3, "verify", true)
	args = sometimes(d, args, 0.1, "take-over", true)
	args = sometimes(d, args, 0.1, "limit", "100kB/s")
	return sometimes(d, args, 0.15, "detach", true), true
}

func (a *area) backUp(r *play.Run, args story.Args) {
	at := a.locate(r, args.Get("target"), args.Get("volume"))
	if args.Bool("confirm-prune") {
		a.editRepository(at, func(known *repository) { known.isConfirmed = true })
	}
	if _, hasLog := r.State().Volumes.One(store.ByName, at.volume+"-log"); hasLog {
		a.createRepository(r, location{at.url, at.volume + "-log"})
	}
	if a.createRepository(r, at) {
		run(r, append(a.commandFor(r, "backup", at), flags(args, "every", "keep", "verify", "confirm-prune", "take-over", "limit", "detach")...)...)
	}
}

// drawBackedUp chooses a volume, and adds a step that backs it up if there is none yet.
func (a *area) drawBackedUp(d *play.Draft) (story.Args, bool) {
	s, ok := d.Service(hasVolume)
	if ok {
		a.needBackup(d, s)
	}
	return story.NewArgs("volume", s.Volume), ok
}

func (a *area) drawRestore(d *play.Draft) (story.Args, bool) {
	args, ok := a.drawBackedUp(d)
	if d.Chance(0.25) {
		args = args.With("to", args.Get("volume")+"-restored")
	}
	args = sometimes(d, args, 0.85, "force", true)
	args = sometimes(d, args, 0.3, "node", d.Host())
	args = sometimes(d, args, 0.3, "oldest", true)
	return sometimes(d, args, 0.2, "partial", true), ok
}

// restore restores the last backup of a volume, or with "oldest" the first one.
func (a *area) restore(r *play.Run, args story.Args) {
	at := a.locate(r, args.Get("target"), args.Get("volume"))
	command := append(a.commandFor(r, "restore", at), flags(args, "to", "force", "node", "partial")...)
	if args.Bool("oldest") {
		command = append(command, "--backup", a.oldestBackup(r, at))
	}
	run(r, command...)
}

// oldestBackup returns the first ID that "volume backups" lists, or "".
func (a *area) oldestBackup(r *play.Run, at location) string {
	id, _, _ := strings.Cut(run(r, append(a.commandFor(r, "backups", at), "--quiet")...).Stdout, "\n")
	return id
}

func (a *area) removeBackup(r *play.Run, args story.Args) {
	at := a.locate(r, args.Get("target"), args.Get("volume"))
	id := a.oldestBackup(r, at)
	if id == "" {
		return
	}
	a.editRepository(at, func(known *repository) { known.removed = append(known.removed, id) })
	run(r, append(a.commandFor(r, "backup-rm", at), "--backup", id)...)
}

// damageBackup changes one byte in the data of a volume's backups at the S3 server.
func (a *area) damageBackup(r *play.Run, args story.Args) {
	at := a.locate(r, "s3", args.Get("volume"))
	packs := a.s3.Objects(s3Folder + "/" + at.volume + "/packs/")
	if len(packs) == 0 {
		return
	}
	a.editRepository(at, func(known *repository) { known.isDamaged = true })
	key := packs[r.IntN(len(packs))].Key
	r.Tracef("the object %s is damaged", key)
	world.Must(a.s3.Damage(key))
	run(r, append(a.commandFor(r, "backup-files", at), "--damaged")...)
}

func (a *area) drawFullBucket(d *play.Draft) (story.Args, bool) {
	args, ok := a.drawBackedUp(d)
	return sometimes(d, args.With("free", play.OneOf(d, 0, 500, 2000)), 0.7, "keep", 1), ok
}

// fillBucket leaves only some bytes free in the S3 bucket while the operator tries a backup.
func (a *area) fillBucket(r *play.Run, args story.Args) {
	limit := int64(args.Int("free")) + 1
	for _, object := range a.s3.Objects("") {
		limit += object.Size
	}
	a.s3.SetLimit(limit)
	defer a.s3.SetLimit(0)
	a.backUp(r, args)
	time.Sleep(5 * time.Second)
}
