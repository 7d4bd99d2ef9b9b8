package e2e

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// The steps in this file follow the README, and the guides deploying.md, secrets.md and git-and-ci.md.

func (o *shopOwner) deployOnOneServer(t *testing.T) error {
	testbed.Must(t, o.servers[0].Shoal("swarm", "init"))
	o.edit(t, "app/Dockerfile", "CMD", "LABEL "+shopVersionLabel+"=0\nCMD")
	o.must(t, "shoal env set --generate DB_PASSWORD")
	if err := errors.Join(o.releaseAtTerminal(t, 20), o.upAtTerminal(t, 3)); err != nil {
		return err
	}
	if !o.customer.roots.AppendCertsFromPEM([]byte(testbed.Must(t, o.shell("shoal http ca")))) {
		return errors.New("shoal http ca printed no certificate")
	}
	o.customer.resolveTo(o.servers[0].IP)
	o.customer.start()
	return o.checkCronJob(t)
}

// raiseVersion gives the code in the folder a new version number.
func (o *shopOwner) raiseVersion(t *testing.T) {
	old := fmt.Sprintf("%s=%d", shopVersionLabel, o.folderVersion)
	o.folderVersion++
	o.edit(t, "app/Dockerfile", old, fmt.Sprintf("%s=%d", shopVersionLabel, o.folderVersion))
}

// release deploys the folder to production as a new version.
func (o *shopOwner) release(t *testing.T) error {
	o.raiseVersion(t)
	if err := o.expect(t, 0, "shoal up"); err != nil {
		return err
	}
	o.productionVersion = o.folderVersion
	return nil
}

func (o *shopOwner) addMigration(t *testing.T, statement string) (undo func()) {
	return o.edit(t, "app/schema.sql", "\n);\n", "\n);\n"+statement+";\n")
}

// releaseNewColumn deploys code that cannot take an order before its migration has run.
func (o *shopOwner) releaseNewColumn(t *testing.T) error {
	o.addMigration(t, "ALTER TABLE orders ADD COLUMN IF NOT EXISTS placed timestamptz")
	o.edit(t, "app/web", "(upload) VALUES ('$name')", "(upload, placed) VALUES ('$name', now())")
	return o.releaseAtTerminal(t, 12)
}

func (o *shopOwner) releaseFailingMigration(t *testing.T) error {
	undo := o.addMigration(t, "ALTER TABLE orders ADD COLUMN price integer NOT NULL")
	defer undo()
	o.raiseVersion(t)
	return o.expect(t, 1, "shoal up")
}

func (o *shopOwner) releaseCrashingWeb(t *testing.T) error {
	return o.releaseCrashing(t, "app/bin/serve")
}

func (o *shopOwner) releaseCrashingWorker(t *testing.T) error {
	return o.releaseCrashing(t, "app/bin/worker")
}

// releaseCrashing breaks one service. The other services of the new image work, but must be reverted, too.
func (o *shopOwner) releaseCrashing(t *testing.T, script string) error {
	undo := o.edit(t, script, "#!/bin/sh\n", "#!/bin/sh\nexit 1\n")
	defer undo()
	o.raiseVersion(t)
	return o.expect(t, 2, "shoal up")
}

// rotatePassword changes the password in the database first. Orders fail until the app has the new password.
func (o *shopOwner) rotatePassword(t *testing.T) error {
	o.must(t, `shoal exec shop_web.1 -- psql -c "ALTER USER postgres PASSWORD 'rotated-password'"`)
	if err := o.expect(t, 0, "shoal env set DB_PASSWORD=rotated-password"); err != nil {
		return err
	}
	return o.checkCronJob(t)
}

func (o *shopOwner) deployStaging(t *testing.T) error {
	o.raiseVersion(t)
	o.must(t, "shoal env set -p staging --generate DB_PASSWORD DOMAIN=staging.test")
	if err := o.expect(t, 0, "shoal up -p staging"); err != nil {
		return err
	}
	if err := o.checkEnvironment(t, "staging", "staging.test"); err != nil {
		return err
	}
	return o.expect(t, 0, "shoal down -p staging --volumes")
}

// deployPreview deploys and removes a preview environment with the limited token of the CI job.
func (o *shopOwner) deployPreview(t *testing.T) error {
	const shoal = `shoal --token "$(cat ~/ci.token)"`
	if err := o.expect(t, 0, shoal+" up -p shop --preview pr-42 --ttl 3d --allow public"); err != nil {
		return err
	}
	if err := o.checkEnvironment(t, "shop--pr-42", "pr-42.shop.test"); err != nil {
		return err
	}
	return o.expect(t, 0, shoal+" down -p shop --preview pr-42")
}

// rollBackWithData undoes a release that has deployed successfully, but whose migration has deleted all orders.
func (o *shopOwner) rollBackWithData(t *testing.T) error {
	goodVersion := o.productionVersion
	// TRUNCATE locks the whole table first. DELETE would lock rows, and the ALTER TABLE that follows in the same
	// transaction could then deadlock with the worker's UPDATE.
	undo := o.addMigration(t, "TRUNCATE orders")
	defer undo()
	beforeRelease := time.Now()
	if err := o.release(t); err != nil {
		return err
	}
	afterRelease := time.Now()
	if _, err := o.customer.awaitOrder(t.Context()); err != nil {
		return err
	}
	o.customer.requireLossSince(afterRelease)

	err := o.expect(t, 0, "shoal stack rollback --with-data shop")
	o.customer.allowLossSince(beforeRelease)
	o.productionVersion = goodVersion
	if warnings := o.shell("shoal service ps shop_db").Stderr; strings.Contains(warnings, "earlier data") {
		t.Errorf("the owner has asked for this data, but gets a warning: %s", warnings)
	}
	return err
}
