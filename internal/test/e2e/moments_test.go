package e2e

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/client"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/internal/test/backupservers"
	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

const (
	// momentsEnv sets the number of moments that are restored, and adds PostgreSQL and MariaDB.
	momentsEnv = "SHOAL_MOMENTS"
	// maxGapsInARow is how often the time for one restore may be in a gap.
	maxGapsInARow = 10
)

// momentCluster is a single server with a continuous backup.
type momentCluster struct {
	t      *testing.T
	rnd    *rand.Rand
	host   *testbed.Host
	bucket *backupservers.RecordedS3
	// timeline is the last one that was read from the bucket.
	timeline api.Timeline
	copies   int
}

// TestContinuousBackup restores databases with their uploads to random moments before, during and after a deployment, and
// then loses their server. An overloaded machine may cause gaps, in which the restore must be refused.
func TestContinuousBackup(t *testing.T) {
	t.Parallel()
	databases, moments := []momentDatabase{sqliteForMoments()}, 3
	if text := os.Getenv(momentsEnv); text != "" {
		var err error
		if moments, err = strconv.Atoi(text); err != nil || moments < 1 {
			t.Fatalf("%s=%q: want a number of moments", momentsEnv, text)
		}
		databases = append(databases, postgresForMoments(), mariadbForMoments())
	}
	bed := testbed.Start(t, 2)
	bucket, err := backupservers.StartRecordedS3(netip.AddrPortFrom(bed.MachineIP(), 0).String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(bucket.Close)
	c := &momentCluster{t: t, host: bed.Host(0), bucket: bucket}
	c.rnd, _ = seeded(t)
	importMomentImages(t, bed, len(databases) > 1)
	testbed.Must(t, c.host.Shoal("swarm", "init"))

	var apps []*momentApp
	for _, db := range databases {
		apps = append(apps, startMomentApp(t, c.host, db))
	}
	testbed.Must(t, c.backup("save", "--all", "--every", "1d", "--continuous"))
	c.awaitNoGap()
	if len(apps) == 1 { // The other databases write to their files without a client.
		c.awaitSilence()
	}
	began := time.Now()
	for _, app := range apps {
		app.writer.start(t)
	}
	lasts(t.Context(), c.rnd, time.Duration(moments)*3*time.Second, time.Duration(moments)*4*time.Second)
	for _, app := range apps {
		app.deployRelease2()
	}
	for round := range moments {
		for _, app := range apps {
			from, to := app.spanOfRound(round, began)
			c.restoreRandomMoment(app, from, to)
		}
	}
	c.loseServer(apps, bed.Host(1))
}

// backup runs a command of "shoal backup" with the bucket as its target.
func (c *momentCluster) backup(verb string, flags ...string) testbed.Result {
	command := []string{"SHOAL_BACKUP_PASSPHRASE=" + bucketPassphrase, c.host.ShoalBinary(), "backup", verb, "--format", "json", c.bucket.Target.URL}
	return c.host.Run(c.t.Context(), slices.Concat([]string{"env"}, c.bucket.Environment(), command, flags)...)
}

// restored returns what a successful "shoal backup restore" has restored.
func (c *momentCluster) restored(r testbed.Result) (plan api.RestorePlan) {
	c.t.Helper()
	if err := json.Unmarshal([]byte(testbed.Must(c.t, r)), &plan); err != nil {
		c.t.Fatalf("%v: %v", r.Args, err)
	}
	return plan
}

// awaitNoGap waits until the cluster reports that the bucket has all data.
func (c *momentCluster) awaitNoGap() {
	c.t.Helper()
	cluster := client.NewUnix(c.host.Socket())
	testbed.Eventually(c.t, patience, func() error {
		targets, err := cluster.FullBackupTargets(c.t.Context())
		if err != nil {
			return err
		}
		if s := targets[0].Continuous; s == nil || s.Timeline.Until.IsZero() || len(s.Timeline.OpenGaps()) > 0 {
			return fmt.Errorf("the continuous backup is behind: %+v", s)
		}
		return nil
	})
}

// awaitSilence requires that an idle cluster lets a whole round pass without a request.
func (c *momentCluster) awaitSilence() {
	c.t.Helper()
	testbed.Eventually(c.t, patience, func() error {
		if recent := c.bucket.RequestsSince(time.Now().Add(-api.MomentEvery - 2*time.Second)); len(recent) > 0 {
			return fmt.Errorf("an idle stack causes requests: %v", recent)
		}
		return nil
	})
	c.awaitNoGap()
}

// readTimeline reads the timeline of the newest moment from the bucket.
func (c *momentCluster) readTimeline() {
	c.t.Helper()
	access := api.FullBackupAccess{Target: c.bucket.Target, Passphrase: secret.New(bucketPassphrase)}
	all, err := client.NewUnix(c.host.Socket()).FullBackups(c.t.Context(), access)
	i := slices.IndexFunc(all, func(b api.FullBackup) bool { return b.Timeline != nil })
	if i < 0 {
		c.t.Fatalf("the bucket has no moment: %+v, %v", all, err)
	}
	c.timeline = *all[i].Timeline
}

// awaitTimeline waits until the bucket has a moment after a time. Only then is it certain which moment stands for that time.
func (c *momentCluster) awaitTimeline(at time.Time) {
	c.t.Helper()
	var readAt time.Time
	testbed.Eventually(c.t, patience, func() error {
		// Reading the timeline derives a key, which is too expensive to repeat while the bucket is unchanged.
		isWrite := func(r backupservers.Request) bool { return r.Bytes > 0 && r.At.After(at) }
		if !c.timeline.Until.After(at) && slices.ContainsFunc(c.bucket.RequestsSince(readAt), isWrite) {
			readAt = time.Now()
			c.readTimeline()
		}
		if !c.timeline.Until.After(at) {
			return fmt.Errorf("there is no moment after %s: %+v", at, c.timeline)
		}
		return nil
	})
}

// gapAt returns the gap of a stack that includes a time.
func (c *momentCluster) gapAt(stack string, at time.Time) (_ api.TimelineGap, exists bool) {
	for _, gap := range c.timeline.Gaps {
		if gap.AffectsStack(stack) && gap.Contains(at) {
			return gap, true
		}
	}
	return api.TimelineGap{}, false
}

// restoreRandomMoment checks a copy of an app from a random time in a span. If that time is in a gap, it tries a later one.
func (c *momentCluster) restoreRandomMoment(app *momentApp, from, to time.Time) {
	t := c.t
	for range maxGapsInARow {
		at := from.Add(time.Duration(c.rnd.Float64() * float64(to.Sub(from)))).UTC()
		c.awaitTimeline(at)
		c.copies++
		name := fmt.Sprint("copy", c.copies)
		r := c.backup("restore", "--stack", app.name, "--at", at.Format(time.RFC3339Nano), "--as", name)
		if gap, isInGap := c.gapAt(app.name, at); isInGap {
			t.Logf("%s has a gap at %s: %+v", app.name, at.Format(time.StampMilli), gap)
			if r.Code == 0 {
				t.Fatalf("a time in a gap was restored: %s", r.Stdout)
			}
			contains(t, r.Stdout+r.Stderr, "gap")
			if from = gap.To; from.IsZero() {
				from = time.Now()
			}
			to = from.Add(api.MomentEvery)
			continue
		}
		plan := c.restored(r)
		if plan.SavedAt.After(at) {
			t.Fatalf("--at %s has restored the later moment %s", at, plan.SavedAt)
		}
		app.checkRestored(c.host, name, at)
		testbed.Must(t, c.host.Shoal("stack", "rm", "--detach=false", name))
		testbed.Eventually(t, patience, func() error { return c.host.Shoal("volume", "rm", "--purge", name+"_data", name+"_uploads").Err() })
		return
	}
	t.Fatalf("%d times in a row were in gaps: %+v", maxGapsInARow, c.timeline)
}

// loseServer destroys the server while the apps write, and restores the cluster on a new one.
func (c *momentCluster) loseServer(apps []*momentApp, fresh *testbed.Host) {
	t := c.t
	c.awaitNoGap()
	lostAt := time.Now()
	if err := c.host.LinkDown(); err != nil {
		t.Fatal(err)
	}
	// Crash would wait for the writers' processes. The bucket can no longer learn that they have stopped.
	for _, app := range apps {
		app.writer.stop()
	}
	do(t, c.host.Crash)
	c.host = fresh
	c.readTimeline()
	newest := c.timeline.Until
	if plan := c.restored(c.backup("restore")); !plan.SavedAt.Equal(newest) {
		t.Fatalf("the new server has got the backup of %s, but the newest moment is of %s", plan.SavedAt, newest)
	}
	t.Logf("the newest moment is from %s before the loss; the gaps are %+v", lostAt.Sub(newest), c.timeline.Gaps)
	for _, app := range apps {
		at := newest
		if gap, isInGap := c.gapAt(app.name, at); isInGap {
			app.checkRestoredBetween(fresh, app.name, gap.From, at)
		} else {
			app.checkRestored(fresh, app.name, at)
		}
	}
}
