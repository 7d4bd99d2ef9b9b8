package e2e

import (
	"fmt"
	"strings"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

const mountsData = "volumes: ['data:/data']"

// servesAfter returns the fields of a service that runs a script before its server, and is unhealthy until then.
func servesAfter(script string) []string {
	return []string{
		mountsData,
		`entrypoint: [sh, -ec, "` + script + `; touch /tmp/ready; exec webapp"]`,
		"healthcheck: {test: 'test -e /tmp/ready', interval: 1s, retries: 30}",
	}
}

func (u advisedUser) addRow(row string) {
	u.Helper()
	u.succeeds("shoal exec " + u.stack + "_web sh -c 'echo " + row + " >> /data/rows'")
}

func (u advisedUser) hasRows(want string) {
	u.Helper()
	rows := testbed.Must(u.T, u.host.Shoal("exec", u.stack+"_web", "cat", "/data/rows"))
	if got := strings.Join(strings.Fields(rows), " "); got != want {
		u.Fatalf("the data is %q, want %q", got, want)
	}
}

// startWithOrder deploys the first version, and writes the row "order".
func (u advisedUser) startWithOrder(fields ...string) {
	u.Helper()
	u.define(testbed.WebV1, fields...)
	u.succeeds(upWithoutPull)
	u.addRow("order")
}

func (u advisedUser) followDataRollback() {
	u.startWithOrder(servesAfter("test ! -e /data/new-format")...)
	u.define(testbed.WebV2, servesAfter("touch /data/new-format; echo migrated > /data/rows; false")...)
	u.paste(u.fails(upWithoutPull), "stack rollback --with-data")
	u.hasRows("order")
}

func (u advisedUser) followCommandPoint() {
	u.startWithOrder(mountsData)
	u.define(testbed.WebV2, mountsData)
	out := u.succeeds("shoal compose run --entrypoint sh web -c 'echo migrated >> /data/rows'")
	u.hasRows("order migrated")
	out = u.paste(out, `stack rollback --to \d+ --with-data --from-point`)
	u.hasRows("order")
	u.succeeds(u.find(out, `'([^']+)' undoes this rollback`))
	u.hasRows("order migrated")
}

func (u advisedUser) followNoPoint() {
	const mounts = "volumes: ['data:/data', '/mnt:/host']" // No restore point can have a directory of the host.
	u.startWithOrder(mounts)
	u.define(testbed.WebV2, mounts, "labels: [shoal.before=true]")
	u.succeeds(upWithoutPull + " " + u.find(u.fails(upWithoutPull), `add (--restore-point \w+)`))
	contains(u.T, service(u.T, u.host, u.stack+"_web").Spec.TaskTemplate.ContainerSpec.Image, testbed.WebV2)
	u.hasRows("order")
}

// followRefusedCommand repeats a migration that gets no restore point. The first try must leave nothing that lets it run.
func (u advisedUser) followRefusedCommand() {
	const mounts = "volumes: ['data:/data', '/media:/host']" // Another stack with this image writes /mnt.
	const run = "shoal compose run %s --entrypoint sh migrate -c 'echo migrated >> /data/rows'"
	u.startWithOrder(mounts)
	u.define(testbed.WebV1, mounts+"\n  migrate: {image: '"+testbed.WebV2+"', volumes: ['data:/data']}")
	u.fails(fmt.Sprintf(run, ""))
	flag := u.find(u.fails(fmt.Sprintf(run, "")), `add (--restore-point \w+)`)
	u.hasRows("order")
	u.succeeds(fmt.Sprintf(run, flag))
	u.hasRows("order migrated")
}

func (u advisedUser) followUndelete() {
	u.startWithOrder(mountsData)
	flag := u.find(u.succeeds("shoal down"), `to delete it, add (--\w+)`)
	u.paste(u.succeeds("shoal down "+flag), "volume undelete")
	u.succeeds(upWithoutPull)
	u.hasRows("order")
}

func (u advisedUser) followStartOver() {
	initializeWith := func(step string) {
		u.define(testbed.WebV1, servesAfter("if test ! -e /data/rows; then echo schema > /data/rows; "+step+"; fi")...)
	}
	initializeWith("echo syntax error; false")
	failure := u.fails(upWithoutPull)
	// The next deployment finds a healthy service, and only warns.
	contains(u.T, u.paste(u.succeeds(upWithoutPull), "service logs"), "syntax error")
	u.hasRows("schema")

	initializeWith("echo users >> /data/rows")
	u.paste(failure, "service rm")
	u.paste(failure, "volume rm")
	u.succeeds(upWithoutPull)
	u.hasRows("schema users")
}
