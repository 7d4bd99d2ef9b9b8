package e2e

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

const postgresUpgradePage = "docs/guides/postgresql-upgrade.md"

// postgresClients adds a client that writes all the time, and records the rows that the database has acknowledged.
// The keys are random, so that no later row can take the place of a lost row.
const postgresClients = `
services:
  db:
    stop_signal: SIGINT
  web:
    image: ` + testbed.Postgres + `:17
    init: true
    command:
      - sh
      - -c
      - while sleep 0.2; do psql -qAtc 'INSERT INTO orders DEFAULT VALUES RETURNING id' >>/log/acknowledged; done
    environment: {PGHOST: db, PGUSER: shop, PGPASSWORD: "${DB_PASSWORD}"}
    volumes: ["log:/log"]
    depends_on:
      db: {condition: service_healthy}
volumes:
  log:
`

// postgresUpgrade is a project with the files and the commands of the guide.
type postgresUpgrade struct {
	*testing.T
	folder                               *testbed.Project
	oldFile, newFile                     string
	functions, rehearse, upgrade, goBack string
}

// TestPostgresUpgrade follows the guide with two real major versions, while a client writes. The first attempt fails,
// because the new version does not have the extension adminpack.
func TestPostgresUpgrade(t *testing.T) {
	if os.Getenv("SHOAL_ALL_PROJECTS") == "" {
		t.Skip("downloads packages of two Debian releases, and runs for minutes: make test-projects")
	}
	u := readPostgresUpgrade(t)
	h := swarmOf(t, 1, 0, testbed.WithoutImages()).Host(0)
	if err := testbed.ImportPostgresVersions(t.Context(), h); err != nil {
		t.Fatal(err)
	}
	u.folder = testbed.NewProject(t, h, "shop")
	u.folder.Write(".env", "DB_PASSWORD=example\n")
	u.folder.Write("compose.override.yaml", postgresClients)
	u.folder.Write("compose.yaml", u.oldFile)
	testbed.Must(t, u.run("shoal up"))
	u.query("shop", "CREATE TABLE orders (id uuid PRIMARY KEY DEFAULT gen_random_uuid()); CREATE EXTENSION adminpack")
	u.query("shop", "CREATE ROLE analyst")
	u.query("shop", "CREATE DATABASE reports OWNER analyst")
	// The guide's filter must keep rows that look like the statements that it removes.
	u.query("reports", "CREATE TABLE notes AS VALUES ('CREATE ROLE shop;'), ('CREATE DATABASE shop ')")
	oldVersion := u.query("shop", "SHOW server_version")

	t.Log("a new image on the old volume is refused")
	onlyImage := strings.Replace(u.oldFile, "postgres:17", "postgres:18", 1)
	u.folder.Write("compose.yaml", onlyImage)
	refused(t, u.run("shoal up"), "PostgreSQL data in", postgresUpgradePage)
	u.folder.Write("compose.yaml", strings.Replace(onlyImage, "environment:", "environment:\n      PGDATA: /var/lib/postgresql/data", 1))
	refused(t, u.run("shoal up"), "database files are incompatible with server", postgresUpgradePage)
	u.checkWrites()

	t.Log("a restore that fails, and the way back")
	u.folder.Write("compose.yaml", u.newFile)
	refused(t, u.run(u.rehearse), "adminpack")
	testbed.Must(t, u.run(u.rehearse[strings.LastIndex(u.rehearse, "shoal "):]))
	refused(t, u.run(u.upgrade), "adminpack")
	refused(t, u.run(u.upgrade), "mkdir") // A second run must not take the incomplete database for the old one.
	u.folder.Write("compose.yaml", u.oldFile)
	testbed.Must(t, u.run(u.goBack))
	if version := u.query("shop", "SHOW server_version"); version != oldVersion {
		t.Fatalf("version %s after going back, want %s", version, oldVersion)
	}
	u.checkWrites()

	t.Log("the upgrade")
	u.query("shop", "DROP EXTENSION adminpack")
	u.folder.Write("compose.yaml", u.newFile)
	testbed.Must(t, u.run(u.rehearse))
	testbed.Must(t, u.run(u.upgrade))
	if version := u.query("shop", "SHOW server_version"); version == oldVersion {
		t.Fatalf("version %s after the upgrade", version)
	}
	u.checkWrites()
	contains(t, u.query("reports", "SELECT count(*) || ' notes' FROM notes"), "2 notes")
	contains(t, u.query("shop", "SELECT datdba::regrole FROM pg_database WHERE datname = 'reports'"), "analyst")

	t.Log("the old volume still has its data")
	u.folder.Write("compose.yaml", u.oldFile)
	testbed.Must(t, u.run("shoal compose stop && shoal up db"))
	contains(t, u.query("reports", "SELECT count(*) || ' notes in ' || current_setting('server_version') FROM notes"), "2 notes in "+oldVersion)
}

func readPostgresUpgrade(t *testing.T) *postgresUpgrade {
	page, err := os.ReadFile("../../../" + postgresUpgradePage)
	if err != nil {
		t.Fatal(err)
	}
	blocks := regexp.MustCompile("(?ms)^```\\w+\n(.*?)^```$").FindAllStringSubmatch(string(page), -1)
	if len(blocks) != 5 {
		t.Fatalf("%s has %d blocks of code, but the test knows 5", postgresUpgradePage, len(blocks))
	}
	u := &postgresUpgrade{T: t, functions: blocks[1][1], rehearse: blocks[2][1], upgrade: blocks[3][1], goBack: blocks[4][1]}
	for line := range strings.Lines(strings.ReplaceAll(blocks[0][1], "image: postgres", "image: "+testbed.Postgres)) {
		if line[0] != '+' {
			u.oldFile += line[1:]
		}
		if line[0] != '-' {
			u.newFile += line[1:]
		}
	}
	return u
}

// run runs commands in Bash, with the guide's functions, and with a home directory that belongs to the testbed.
func (u *postgresUpgrade) run(commands string) testbed.Result {
	u.Helper()
	u.folder.Write("../commands", `shoal() { "$SHOAL" "$@"; }`+"\n"+u.functions+commands)
	r := u.folder.Shell(`SHOAL=$0 HOME=${PWD%/*} bash ../commands </dev/null`)
	u.Logf("$ %s\n%s%s", commands, r.Stdout, r.Stderr)
	return r
}

func (u *postgresUpgrade) query(database, sql string) string {
	u.Helper()
	return strings.TrimSpace(testbed.Must(u, u.folder.Shoal("exec", "shop_db", "--", "psql", "-U", "shop", "-d", database, "-qAtc", sql)))
}

// checkWrites waits until the client writes again, and requires that the database has all acknowledged rows.
func (u *postgresUpgrade) checkWrites() {
	u.Helper()
	read := func() []string {
		return strings.Fields(testbed.Must(u, u.folder.Shoal("exec", "shop_web", "--", "cat", "/log/acknowledged")))
	}
	before := len(read())
	var acknowledged []string
	testbed.Eventually(u, patience, func() error {
		if acknowledged = read(); len(acknowledged) == before {
			return fmt.Errorf("the client still has %d acknowledged rows", before)
		}
		return nil
	})
	stored := strings.Fields(u.query("shop", "SELECT id FROM orders"))
	u.Logf("%d rows acknowledged so far", len(acknowledged))
	if lost := slices.DeleteFunc(acknowledged, func(id string) bool { return slices.Contains(stored, id) }); len(lost) > 0 {
		u.Fatalf("these acknowledged rows are lost: %v", lost)
	}
}
