package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

const (
	backupDir     = "/var/lib/backup-bench"
	backedUpName  = pointStack + "_data"
	backedUpFiles = "/var/lib/docker/volumes/" + backedUpName + "/_data"
	restoredName  = "restored"
	maxBackupMB   = 300
)

// backups compares full backups to a directory with Debian's restic, on the files of an idle PostgreSQL. It then adds
// random data to the volume, to show how time and memory grow.
func backups(ctx context.Context, l *lab) error {
	return withPointApp(ctx, l, func(app *pointApp) error {
		b := backupLab{app}
		if err := b.prepareTargets(ctx); err != nil {
			return err
		}
		if err := b.compareOnDatabase(ctx, min(l.rounds, 3)); err != nil {
			return err
		}
		return b.compareSizes(ctx, l.volumeGB)
	})
}

type backupLab struct{ *pointApp }

// sh runs a script on the host, in which $0 is shoal.
func (b backupLab) sh(ctx context.Context, script string) error {
	const setup = "export SHOAL_BACKUP_PASSPHRASE=only-for-this-bench RESTIC_PASSWORD=only-for-this-bench RESTIC_REPOSITORY=restic " +
		"RESTIC_CACHE_DIR=restic-cache; mkdir -p " + backupDir + "; cd " + backupDir + "; { "
	cmd := b.host.Command(ctx, "sh", "-ec", setup+script+"; } >log 2>&1", b.host.ShoalBinary())
	if err := b.host.StartOn(cmd); err != nil {
		return err
	}
	if err := cmd.Wait(); err != nil {
		log, readErr := os.ReadFile(filepath.Join(b.host.Dir(), backupDir, "log"))
		return errors.Join(fmt.Errorf("%s: %w\n%s", script, err, log), readErr)
	}
	return nil
}

// prepareTargets makes the targets that each round starts from. That of shoal has the images, which restic does not save.
func (b backupLab) prepareTargets(ctx context.Context) error {
	return b.sh(ctx, `restic init; mv restic restic-empty; mkdir shoal
		"$0" volume update --label-add shoal.backup=false `+backedUpName+`
		"$0" backup save --all shoal; mv shoal shoal-empty
		"$0" volume update --label-rm shoal.backup `+backedUpName)
}

// timed returns a measurement of the milliseconds that a script takes, and of the daemon's peak memory meanwhile.
func (b backupLab) timed(before, script string) measurement {
	return func(ctx context.Context) ([]float64, error) {
		pid, err := b.host.ShoalPID()
		if err == nil {
			err = b.sh(ctx, before+"; sync")
		}
		if err == nil {
			err = os.WriteFile(fmt.Sprintf("/proc/%d/clear_refs", pid), []byte("5"), 0) // This resets VmHWM.
		}
		if err != nil {
			return nil, err
		}
		began := time.Now()
		err = b.sh(ctx, script)
		took := since(began)
		kB, statusErr := fields(fmt.Sprintf("/proc/%d/status", pid))
		return []float64{took, float64(kB["VmHWM"]) / 1000}, errors.Join(err, statusErr)
	}
}

func (b backupLab) saves(isFirst bool) []*subject {
	before := func(tool string) string {
		if isFirst {
			return fmt.Sprintf("rm -rf %s %[1]s-cache; cp -a %[1]s-empty %[1]s", tool)
		}
		return ":"
	}
	return []*subject{
		{name: "restic", measure: b.timed(before("restic"), "restic backup "+backedUpFiles)},
		{name: "shoal", measure: b.timed(before("shoal"), `"$0" backup save --all shoal`)},
	}
}

// restores write the files to the disk, and start no service. restic does not sync the files to the disk.
func (b backupLab) restores() []*subject {
	const before = `rm -rf files; if "$0" volume inspect ` + restoredName + `; then "$0" volume rm --purge ` + restoredName + "; fi"
	return []*subject{
		{name: "restic", measure: b.timed(before, "restic restore latest --target files; sync --file-system files")},
		{name: "shoal", measure: b.timed(before, `"$0" volume restore --to `+restoredName+" "+backedUpName+" "+backupDir+"/shoal")},
	}
}

var backupColumns = []string{"ms"}

func (b backupLab) compareOnDatabase(ctx context.Context, rounds int) error {
	first, changed, unchanged, restores := b.saves(true), b.saves(false), b.saves(false), b.restores()
	checkpoint := func() error { return b.db.client.Run(ctx, b.db.command("psql", "-c", "CHECKPOINT")...).Err() }
	write := func() error {
		_, err := b.db.underLoadAfter(ctx, pointLoadTime, func(context.Context) error { return nil })
		return err
	}
	for range rounds {
		turn := func(subjects []*subject) func() error { return func() error { return countTurns(ctx, 1, subjects) } }
		for _, step := range []func() error{checkpoint, turn(first), write, checkpoint, turn(changed), turn(unchanged), turn(restores)} {
			if err := step(); err != nil {
				return err
			}
		}
	}
	printTable(os.Stdout, fmt.Sprintf("First backup of PostgreSQL with 1 GB of tables (%d rounds)", rounds), backupColumns, first)
	printTable(os.Stdout, fmt.Sprintf("Repeated backup, after %s of pgbench", pointLoadTime), backupColumns, changed)
	printTable(os.Stdout, "Repeated backup, without writes", backupColumns, unchanged)
	printTable(os.Stdout, "Restore", backupColumns, restores)
	memory := slices.Concat(first[1].column(1), changed[1].column(1), restores[1].column(1))
	fmt.Printf("The daemon had at most %s MB of memory.\n", digits(slices.Max(memory)))
	return b.checkRestore(ctx)
}

// checkRestore restores the stack from the last backup, and requires every transaction that the database had confirmed.
func (b backupLab) checkRestore(ctx context.Context) error {
	figures, err := b.timed(":", `"$0" backup restore --stack `+pointStack+" --force shoal")(ctx)
	if err != nil {
		return err
	}
	if err := testbed.Poll(ctx, convergence, func() error { return b.db.client.Run(ctx, b.db.command("pg_isready")...).Err() }); err != nil {
		return err
	}
	commits, err := b.db.verify(ctx)
	fmt.Printf("The whole stack is restored after %s ms, with all %d transactions.\n", digits(figures[0]), commits)
	return err
}

// compareSizes measures shoal with a tenth of the gigabytes, and with all of them. The database is removed for that.
func (b backupLab) compareSizes(ctx context.Context, gb float64) error {
	if err := b.sh(ctx, `"$0" service scale `+pointStack+"_db=0; rm -rf restic files "+backedUpFiles+"/*"); err != nil {
		return err
	}
	var subjects []*subject
	for _, size := range []float64{gb / 10, gb} {
		if err := writeRandom(filepath.Join(b.host.Dir(), backedUpFiles, "random"), int64(size*1e9)); err != nil {
			return err
		}
		save, restore := b.saves(true)[1], b.restores()[1]
		save.name, restore.name = fmt.Sprintf("backup of %g GB", size), fmt.Sprintf("restore of %g GB", size)
		if err := countTurns(ctx, 1, []*subject{save, restore}); err != nil {
			return err
		}
		save.samples[0][0] /= size
		restore.samples[0][0] /= size
		subjects = append(subjects, save, restore)
	}
	printTable(os.Stdout, "Random data", []string{"ms per GB", "MB of memory"}, subjects)
	if most := slices.Max(slices.Concat(subjects[2].column(1), subjects[3].column(1))); most > maxBackupMB {
		fmt.Printf("The target of %d MB is MISSED\n", maxBackupMB)
	}
	return nil
}

func writeRandom(path string, size int64) error {
	f, err := os.Create(path)
	if err != nil {
		return err
	}
	_, err = io.CopyN(f, rand.NewChaCha8([32]byte{}), size)
	return errors.Join(err, f.Close())
}
