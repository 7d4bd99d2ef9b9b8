package e2e

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// dataStore is a service of testdata/stores, with shell scripts that run in its task. The scripts get a note in $1.
type dataStore struct {
	name string
	// ready succeeds when the server answers. write stores the note, and read prints it.
	ready, write, read string
	// grow makes the volume much larger, and compact frees that space in the server's ordinary way.
	grow, compact string
}

const (
	psqlCommand   = "psql -U postgres -At "
	sqliteCommand = "sqlite3 -cmd '.timeout 10000' /data/app.db "
)

var dataStores = []dataStore{
	{
		name:    "postgres",
		ready:   psqlCommand + "-c 'create table if not exists notes(note text)'",
		write:   psqlCommand + `-c "insert into notes values ('$1')"`,
		read:    psqlCommand + `-c "select note from notes where note = '$1'"`,
		grow:    psqlCommand + "-c 'create table ballast as select generate_series(1, 50000)' -c checkpoint",
		compact: psqlCommand + "-c 'drop table ballast' -c checkpoint",
	},
	{
		name:    "redis",
		ready:   "redis-cli ping | grep PONG",
		write:   "redis-cli set $1 $1",
		read:    "redis-cli get $1",
		grow:    "redis-benchmark -q -t set -c 1 -n 500 -d 4000",
		compact: "redis-cli bgrewriteaof; until [ $(du -sk /data | cut -f1) -lt 100 ]; do sleep 0.1; done",
	},
	{
		name:    "sqlite",
		ready:   "test -e /data/app.db-wal; " + sqliteCommand + "'select count(*) from notes'",
		write:   sqliteCommand + `"insert into notes values ('$1')"`,
		read:    sqliteCommand + `"select note from notes where note = '$1'"`,
		grow:    `yes "pragma synchronous=off; insert into notes values ('');" | head -n 500 | ` + sqliteCommand,
		compact: "test -s /data/app.db-wal; " + sqliteCommand + "'pragma wal_checkpoint(truncate)'; test ! -s /data/app.db-wal",
	},
}

// Reading a message removes it, so read publishes it again. The client does not wait until a message is on disk, so write does.
// RabbitMQ can confirm a new queue while its commit record is still in memory. Declaring another queue writes that record.
var rabbitMQStore = dataStore{
	name:    "rabbitmq",
	ready:   "amqp-declare-queue -d -q ready",
	write:   "amqp-declare-queue -d -q $1; amqp-declare-queue -d -q after-$1; " + publishNote,
	read:    "amqp-get -q $1; " + publishNote,
	grow:    "amqp-declare-queue -d -q ballast; yes $(seq 500) | head -n 2000 | amqp-publish -p -l -r ballast",
	compact: "amqp-delete-queue -q ballast",
}

const publishNote = `body="$1 $(cat /proc/sys/kernel/random/uuid)"; amqp-publish -p -r $1 -b "$body"
until grep -rq "$body" /var/lib/rabbitmq; do sleep 0.1; done`

// storesRun is the Compose project with the data stores.
type storesRun struct {
	t       *testing.T
	manager *testbed.Host
	stores  []dataStore
	notes   []string // what has been written to each store
}

// runDataStores checks that real servers keep their data through an update, a restart, replication and a failover, and
// that their ordinary work raises no alarm. It ends the bed's second host. SHOAL_ALL_PROJECTS=1 adds RabbitMQ.
func runDataStores(t *testing.T, bed *testbed.Bed) {
	manager, home := bed.Host(0), bed.Host(1)
	r := storesRun{t: t, manager: manager, stores: slices.Clone(dataStores)}
	folder := testbed.NewProject(t, manager, "stores")
	if err := os.CopyFS(folder.Path("."), os.DirFS("testdata/stores")); err != nil {
		t.Fatal(err)
	}
	up := "shoal up"
	if os.Getenv("SHOAL_ALL_PROJECTS") != "" {
		importRabbitMQ(t, bed)
		r.stores = append(r.stores, rabbitMQStore)
		up += " --profile rabbitmq"
	}
	testbed.Must(t, manager.Shoal("node", "update", "--availability", "pause", manager.Name))
	testbed.Must(t, folder.Shell("export RELEASE=1; "+up))
	testbed.Must(t, manager.Shoal("node", "update", "--availability", "active", manager.Name))
	r.checkAndWrite("deployed")

	testbed.Must(t, folder.Shell("export RELEASE=2; "+up))
	r.checkAndWrite("updated")
	for _, s := range r.stores {
		r.run(s, `test "$RELEASE" = 2; `+s.grow, "")
	}
	r.awaitReplication()
	for _, s := range r.stores {
		r.run(s, s.compact, "")
	}
	r.awaitReplication()
	r.hasNoAlarm()

	restart := []string{"service", "restart"}
	for _, s := range r.stores {
		restart = append(restart, "stores_"+s.name)
	}
	testbed.Must(t, manager.Shoal(restart...))
	r.checkAndWrite("restarted")
	r.awaitReplication()
	r.hasNoAlarm()

	if err := home.LinkDown(); err != nil {
		t.Fatal(err)
	}
	do(t, home.Crash)
	for _, s := range r.stores {
		volumeIs(t, manager, "stores_"+s.name, func(v api.VolumeStatus) bool {
			return v.Node == manager.Name && v.State == "ready" && !v.Starting && v.Problem == "" && !v.FailedOverAt.IsZero()
		})
	}
	r.checkAndWrite("promoted")
}

func importRabbitMQ(t *testing.T, bed *testbed.Bed) {
	image, err := testbed.MakeRabbitMQ(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	for _, h := range bed.Hosts() {
		if err := image.Import(t.Context(), h); err != nil {
			t.Fatal(err)
		}
	}
}

func (r *storesRun) try(s dataStore, script, note string) testbed.Result {
	return r.manager.Shoal("exec", "stores_"+s.name, "sh", "-ec", script, "sh", note)
}

func (r *storesRun) run(s dataStore, script, note string) string {
	r.t.Helper()
	return testbed.Must(r.t, r.try(s, script, note))
}

// checkAndWrite requires that each store has all earlier notes, and adds one.
func (r *storesRun) checkAndWrite(note string) {
	r.t.Helper()
	for _, s := range r.stores {
		testbed.Eventually(r.t, patience, func() error { return r.try(s, s.ready, "").Err() })
		for _, earlier := range r.notes {
			if got := r.run(s, s.read, earlier); !strings.HasPrefix(got, earlier) {
				r.t.Fatalf("%s was %s, and returns %q for the note %q", s.name, note, got, earlier)
			}
		}
		r.run(s, s.write, note)
	}
	r.notes = append(r.notes, note)
}

// awaitReplication waits until the volume replicas have everything that was written so far.
func (r *storesRun) awaitReplication() {
	r.t.Helper()
	now := time.Now()
	for _, s := range r.stores {
		volumeIs(r.t, r.manager, "stores_"+s.name, func(v api.VolumeStatus) bool {
			return len(v.Copies) == 1 && v.Copies[0].At.After(now) && v.Copies[0].Problem+v.Copies[0].Warning == ""
		})
	}
}

// hasNoAlarm requires that no command reports a problem with the project, except that it has no backups. The volume
// replicas from before a compaction are listed in the trash, which asks nothing of the user.
func (r *storesRun) hasNoAlarm() {
	r.t.Helper()
	list := r.manager.Shoal("volume", "ls", "--format", "{{.Name}} {{.State}} {{.Copies}}")
	for _, s := range r.stores {
		contains(r.t, testbed.Must(r.t, list), fmt.Sprintf("stores_%s ready 2/2", s.name))
	}
	doctor := r.manager.Shoal("doctor").Stdout
	contains(r.t, doctor, "never backed up")
	reports := r.manager.Shoal("volume", "ls").Stderr + doctor + testbed.Must(r.t, r.manager.Shoal("notify", "alerts"))
	contains(r.t, reports, api.TrashPrefix+"stores_redis", api.TrashPrefix+"stores_sqlite")
	for _, line := range lines(reports) {
		isExpected := strings.Contains(line, "never backed up") || strings.HasPrefix(line, "In the trash of ")
		if strings.Contains(line, "stores_") && !isExpected {
			r.t.Errorf("a false alarm: %s", line)
		}
	}
}
