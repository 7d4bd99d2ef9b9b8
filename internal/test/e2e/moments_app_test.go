package e2e

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// momentProject has a database, and a built app with uploads.
const momentProject = `
x-quick: &quick
  stop_grace_period: 0s
  deploy: {update_config: {monitor: 300ms}}
services:
  db:
    <<: *quick
    image: %s
    entrypoint: [sh, -c, %q]
    environment: %s
    volumes: ["data:%s"]
  app:
    <<: *quick
    build: .
    environment: {RELEASE: "%d"}
    volumes: ["uploads:/uploads"]
    depends_on: [db]
volumes:
  data:
  uploads:
`

// momentDatabase says how to use a database. server, client and integrity are shell commands.
type momentDatabase struct {
	name, image, environment, dir string
	server, client                string
	// integrity prints only "ok" if the database is intact.
	integrity string
	// setup has statements for a new database.
	setup string
}

func postgresForMoments() momentDatabase {
	return momentDatabase{
		name:        "postgres",
		image:       testbed.Postgres,
		environment: "{POSTGRES_PASSWORD: example, PGPASSWORD: example, PGUSER: postgres}",
		dir:         "/var/lib/postgresql/data",
		server:      "exec postgres-entrypoint postgres -c jit=off -c checkpoint_timeout=30s",
		client:      "psql -qAt -F ' ' -v ON_ERROR_STOP=1",
		integrity:   "pg_amcheck --install-missing --heapallindexed --parent-check postgres && echo ok",
	}
}

func mariadbForMoments() momentDatabase {
	const client = "mariadb --no-defaults --unbuffered --skip-column-names app"
	return momentDatabase{
		name:        "mariadb",
		image:       "127.0.0.1:9/mariadb",
		environment: "{MARIADB_DATABASE: app, MARIADB_USER: app, MARIADB_PASSWORD: example}",
		dir:         "/var/lib/mysql",
		server:      "mkdir -p /docker-entrypoint-initdb.d; : >/docker-entrypoint-initdb.d/empty.sql; exec mariadb-entrypoint",
		client:      client,
		integrity:   client + " -e 'check table orders, counter extended' | cut -f4 | sort -u | sed s/^OK$/ok/",
	}
}

func sqliteForMoments() momentDatabase {
	return momentDatabase{
		name:        "sqlite",
		image:       "127.0.0.1:9/debian",
		environment: "{}",
		dir:         "/data",
		server:      "exec sleep 86400",
		client:      "sqlite3 -bail -separator ' ' -cmd '.timeout 60000' /data/app.db",
		integrity:   "sqlite3 /data/app.db 'pragma integrity_check'",
		setup:       "pragma journal_mode=wal;",
	}
}

// importMomentImages gives all hosts the images that a real server would pull.
func importMomentImages(t *testing.T, bed *testbed.Bed, needsMariaDB bool) {
	debian, err := testbed.MakeDebian(t.Context())
	var apps testbed.Apps
	if err == nil && needsMariaDB {
		apps, err = testbed.MakeApps(t.Context())
	}
	for _, h := range bed.Hosts() {
		if err == nil {
			err = debian.Import(t.Context(), h)
		}
		if err == nil && needsMariaDB {
			err = apps.Import(t.Context(), h)
		}
	}
	if err != nil {
		t.Fatal(err)
	}
}

// momentApp is a stack of momentProject, which is named after its database.
type momentApp struct {
	momentDatabase
	t       *testing.T
	project *testbed.Project
	writer  *orderWriter
	// Release 2 was deployed between these times.
	deployBegan, deployEnded time.Time
}

// startMomentApp deploys release 1, and stores the first order.
func startMomentApp(t *testing.T, h *testbed.Host, db momentDatabase) *momentApp {
	a := &momentApp{momentDatabase: db, t: t, project: testbed.NewProject(t, h, db.name)}
	a.deploy(1)
	a.awaitDatabase(h, a.name)
	testbed.Must(t, a.query(h, a.name, db.setup+`
		create table orders(id int primary key, code int, upload varchar(32), tag varchar(32) unique, padding text);
		create table counter as select 0 as n;`))
	a.writer = newOrderWriter(t, h, db)
	if err := a.writer.write(); err != nil {
		t.Fatal(err)
	}
	return a
}

func (a *momentApp) deploy(release int) {
	a.project.Write("Dockerfile", fmt.Sprintf("FROM %s\nCOPY version /version\n", testbed.WebV1))
	a.project.Write("version", fmt.Sprintln(release))
	a.project.Write("compose.yaml", fmt.Sprintf(momentProject, a.image, a.server, a.environment, a.dir, release))
	testbed.Must(a.t, a.project.Shoal("up", "--pull", "never"))
}

func (a *momentApp) deployRelease2() {
	a.deployBegan = time.Now()
	a.deploy(2)
	a.deployEnded = time.Now()
}

// spanOfRound returns the times from which a round chooses. The first three rounds are before, around and after the deployment.
func (a *momentApp) spanOfRound(round int, writesBegan time.Time) (from, to time.Time) {
	settled := a.deployEnded.Add(api.MomentAccuracy)
	switch {
	case round%3 == 0:
		return writesBegan, a.deployBegan
	case round%6 == 1:
		return a.deployBegan, settled
	}
	return settled, settled.Add(max(time.Since(settled), time.Second))
}

func (a *momentApp) query(h *testbed.Host, stack, statements string) testbed.Result {
	return h.RunInput(a.t.Context(), strings.NewReader(statements), h.ShoalBinary(), "exec", "-i", stack+"_db", "sh", "-c", a.client)
}

func (a *momentApp) awaitDatabase(h *testbed.Host, stack string) {
	a.t.Helper()
	testbed.Eventually(a.t, patience, func() error { return a.query(h, stack, "select 1;").Err() })
}

// checkRestored requires that a stack is the app as it was at a time.
func (a *momentApp) checkRestored(h *testbed.Host, stack string, at time.Time) {
	a.t.Helper()
	a.checkRestoredBetween(h, stack, at, at)
}

// checkRestoredBetween requires that a stack has everything from api.MomentAccuracy before one time, and nothing from after another.
func (a *momentApp) checkRestoredBetween(h *testbed.Host, stack string, earliest, latest time.Time) {
	t := a.t
	t.Helper()
	a.awaitDatabase(h, stack)
	what := fmt.Sprintf("%s at %s", a.name, latest.Format(time.StampMilli))
	if got := testbed.Must(t, h.Shoal("exec", stack+"_db", "sh", "-c", a.integrity)); got != "ok\n" {
		t.Fatalf("%s fails its integrity check: %s", what, got)
	}
	got := a.read(h, stack)
	due := earliest.Add(-api.MomentAccuracy)
	if err := got.compare(a.writer.orders(), due, latest); err != nil {
		t.Fatalf("%s: %v", what, err)
	}
	isTooNew := got.release != 1 && latest.Before(a.deployBegan)
	isTooOld := got.release != 2 && due.After(a.deployEnded)
	if isTooNew || isTooOld {
		t.Fatalf("%s has release %d, but release 2 was deployed from %s to %s", what, got.release, a.deployBegan, a.deployEnded)
	}
	t.Logf("%s has release %d and %d orders", what, got.release, len(got.rows))
}

// read returns the code, the rows and the uploads of a stack.
func (a *momentApp) read(h *testbed.Host, stack string) restoredOrders {
	t := a.t
	t.Helper()
	scan := func(line string, values ...any) {
		if _, err := fmt.Sscan(line, values...); err != nil {
			t.Fatalf("stack %s answers %q: %v", stack, line, err)
		}
	}
	got := restoredOrders{rows: map[int]orderRow{}, uploads: map[int]string{}}
	rows := lines(testbed.Must(t, a.query(h, stack, "select n from counter; select id, code, upload from orders;")))
	scan(rows[0], &got.counter)
	for _, line := range rows[1:] {
		var id int
		var row orderRow
		scan(line, &id, &row.release, &row.upload)
		got.rows[id] = row
	}
	const script = "echo $(cat /version) $RELEASE; cd /uploads; ls | xargs -r md5sum"
	files := lines(testbed.Must(t, h.Shoal("exec", stack+"_app", "sh", "-ec", script)))
	var variable string
	scan(files[0], &got.release, &variable)
	if variable != strconv.Itoa(got.release) {
		t.Fatalf("stack %s has the image of release %d, and the variables of release %s", stack, got.release, variable)
	}
	for _, line := range files[1:] {
		var id int
		var sum string
		scan(line, &sum, &id)
		got.uploads[id] = sum
	}
	return got
}
