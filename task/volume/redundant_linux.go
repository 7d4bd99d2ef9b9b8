package volume

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/atomicfile"
	"github.com/shoal-cluster/shoal/task"
	"github.com/shoal-cluster/shoal/task/volume/mirror"
	"github.com/shoal-cluster/shoal/task/volume/tree"
)

// Data that was set aside is redundant if it equals the data that replaced it, as after the failover for a plain reboot.
// Redundant data keeps its name, but expires like the trash. After any error in this file, the data stays.

const (
	// replacementFile is next to data that was set aside, and holds a replacement.
	replacementFile = "shoal-replacement.json"
	// fingerprintFile is next to a restored backup that may equal the volume's present data.
	fingerprintFile = "shoal-fingerprint"
	// groupGrace is how long redundant data stays in any case, while the rest of its group is being set aside.
	groupGrace = time.Minute
)

// replacement describes the data that has replaced data that was set aside.
type replacement struct {
	Fingerprint   string
	At, ExpiresAt time.Time
	// Stamps is set once the old data was found equal. It changes if anything writes to the old data afterwards.
	Stamps string `json:",omitempty"`
}

// replacement returns false for data that has become a volume of its own.
func (v local) replacement() (r replacement, ok bool) {
	if _, _, isAside := api.ParseAsideName(v.name); !isAside || v.Driver != "" || v.Hung || exists(v.beside(recordFile)) {
		return r, false
	}
	raw, err := os.ReadFile(v.beside(replacementFile))
	ok = err == nil && json.Unmarshal(raw, &r) == nil
	return r, ok
}

func (v local) saveReplacement(r replacement) error {
	raw, err := json.Marshal(r)
	if err != nil {
		return err
	}
	return atomicfile.Write(v.beside(replacementFile), raw, 0o600)
}

// redundantAmong leaves out data that was set aside together with data that stays. The changed log of a database is
// useless without its unchanged tables.
func redundantAmong(all []task.Volume) (redundant []trashed) {
	stays := map[int64]bool{}
	for _, found := range all {
		if r, ok := (local{found, found.Name}).replacement(); ok && r.Stamps != "" {
			entry := api.TrashEntry{Name: found.Name, DeletedAt: r.At, ExpiresAt: r.ExpiresAt, SetAside: true}
			redundant = append(redundant, trashed{TrashEntry: entry, dir: found.Dir})
		} else {
			stays[setAsideAt(found.Name)] = true
		}
	}
	return slices.DeleteFunc(redundant, func(t trashed) bool { return stays[setAsideAt(t.Name)] })
}

// setAsideAt returns the second in the name of data that was set aside, or 0 for other names.
func setAsideAt(name string) int64 {
	if _, until, isAside := api.ParseAsideName(name); isAside {
		return until.Unix()
	}
	return 0
}

// keepGroupOf ends the expiry of all data that was set aside together with data that a user undeletes.
func (a *Agent) keepGroupOf(ctx context.Context, name string) error {
	if setAsideAt(name) == 0 {
		return nil
	}
	all, err := a.Engine.Volumes(ctx)
	for _, found := range all {
		v := local{found, found.Name}
		if _, ok := v.replacement(); ok && setAsideAt(v.name) == setAsideAt(name) {
			err = errors.Join(err, os.Remove(v.beside(replacementFile)))
		}
	}
	return err
}

// noteReplacement has the data that a volume had until a time compared in the background, so that no service waits.
func (a *Agent) noteReplacement(ctx context.Context, v api.JobVolume, until time.Time, fingerprint string) {
	if fingerprint == "" {
		return
	}
	aside, ok, err := a.find(ctx, api.AsideName(v.Name, until))
	if err == nil && ok {
		now := time.Now().UTC()
		err = aside.saveReplacement(replacement{Fingerprint: fingerprint, At: now, ExpiresAt: now.Add(max(settingsOf(v).Trash, groupGrace))})
		a.asideChanged.Notify()
	}
	if err != nil {
		a.Log.Info("cannot compare data that was set aside", zap.String("volume", v.Name), zap.Error(err))
	}
}

func (a *Agent) runComparisons(ctx context.Context) {
	for {
		var retry <-chan time.Time
		if a.compareSetAside(ctx) != nil {
			retry = time.After(trashRetry)
		}
		select {
		case <-ctx.Done():
			return
		case <-a.asideChanged:
		case <-retry:
		}
	}
}

// compareSetAside makes the comparisons that are open. It fails only if the engine does not list its volumes.
func (a *Agent) compareSetAside(ctx context.Context) error {
	all, err := a.Engine.Volumes(ctx)
	for _, found := range all {
		v := local{found, found.Name}
		r, ok := v.replacement()
		if !ok || r.Stamps != "" {
			continue
		}
		if err := a.compareWithReplacement(ctx, v, r); err != nil {
			a.Log.Info("cannot compare data that was set aside", zap.String("name", v.name), zap.Error(err))
		}
	}
	return err
}

func (a *Agent) compareWithReplacement(ctx context.Context, v local, r replacement) error {
	ctx, unlock, err := a.locks.take(ctx, v.name, true)
	if err != nil {
		return err
	}
	defer unlock()
	if r.Stamps, err = stampsOf(ctx, v.Dir); err != nil {
		return err
	}
	fingerprint, err := mirror.FingerprintOf(ctx, v.Dir)
	if err != nil {
		return err
	}
	if fingerprint != r.Fingerprint {
		return os.Remove(v.beside(replacementFile))
	}
	defer a.trashChanged.Notify()
	return v.saveReplacement(r)
}

// checkStillRedundant returns an error, and ends the expiry, if a user has changed redundant data.
func (a *Agent) checkStillRedundant(ctx context.Context, name string) error {
	v, ok, err := a.find(ctx, name)
	if err != nil || !ok {
		return err
	}
	stamps, err := stampsOf(ctx, v.Dir)
	if r, _ := v.replacement(); err != nil || r.Stamps == stamps {
		return err
	}
	return errors.Join(fmt.Errorf("volume %s has changed since it was set aside", name), os.Remove(v.beside(replacementFile)))
}

// fingerprintIfSimilar stores the fingerprint of a restored backup, whose files are in dir. That reads the whole backup
// again, so it is done only if the volume's present files have the same names, sizes and times.
func (a *Agent) fingerprintIfSimilar(ctx context.Context, name string, staged local, dir string) error {
	own, ok, err := a.find(ctx, name)
	if err != nil || !ok || !own.hasData() {
		return err
	}
	present, presentErr := listFiles(ctx, own.Dir)
	restored, restoredErr := listFiles(ctx, dir)
	isSame := func(x, y tree.File) bool { return x.Equal(&y.Entry) }
	if err := errors.Join(presentErr, restoredErr); err != nil || !slices.EqualFunc(present, restored, isSame) {
		return err
	}
	fingerprint, err := mirror.FingerprintOf(ctx, dir)
	if err != nil {
		return err
	}
	return atomicfile.Write(staged.beside(fingerprintFile), []byte(fingerprint), 0o600)
}

// stampsOf returns a hash of the inodes, sizes and change times of all files in a directory.
func stampsOf(ctx context.Context, dir string) (string, error) {
	files, err := listFiles(ctx, dir)
	var stamps []byte
	for _, f := range files {
		stamps = tree.AppendStamp(stamps, f.Stamp)
	}
	return fmt.Sprintf("%x", tree.Sum(stamps)), err
}

func listFiles(ctx context.Context, dir string) ([]tree.File, error) {
	d, err := tree.Open(dir)
	if err != nil {
		return nil, err
	}
	defer func() { _ = d.Close() }()
	return d.Walk(ctx)
}
