package e2e

import (
	"os"
	"regexp"
	"testing"
)

var rotationCommands = regexp.MustCompile("(?s)## Rotate a database password.*?```sh\n(.*?)\n```")

// rotateLogin runs the commands of the guide to secrets. Then the shop returns to the login postgres, because staging and
// previews start with databases that have no other login.
func (o *shopOwner) rotateLogin(t *testing.T) error {
	guide, err := os.ReadFile("../../../docs/guides/secrets.md")
	if err != nil {
		t.Fatal(err)
	}
	commands := rotationCommands.FindSubmatch(guide)
	if commands == nil {
		t.Fatal("the guide has no commands that rotate a database password")
	}
	// The public image trusts its local socket, but its substitute asks for the password.
	o.must(t, `shoal exec shop_db -- sh -ec 'umask 077; mkdir -p ~; echo "*:*:*:postgres:$(cat /run/secrets/db_password)" >~/.pgpass'`)
	const psql = "shoal exec shop_db -- psql -U postgres -c "
	o.must(t, psql+`"CREATE USER app_first PASSWORD 'first-password' IN ROLE postgres"`)
	o.must(t, "shoal env set --no-deploy APP_USER=app_first APP_PASSWORD=first-password")
	restoreFile := o.edit(t, "compose.yaml", "PGUSER: postgres", "PGUSER: ${APP_USER}\n    PGDATABASE: postgres")
	o.edit(t, "compose.yaml", "secret://db_password", "secret://app_password")
	o.edit(t, "compose.yaml", "secrets: [db_password]", "secrets: [app_password]")
	o.edit(t, "compose.yaml", "\nsecrets:\n", "\nsecrets:\n  app_password: {environment: APP_PASSWORD}\n")
	if err := o.release(t); err != nil {
		return err
	}

	o.must(t, string(commands[1]))
	o.must(t, psql+`"DROP USER app_first"`)
	if _, err := o.customer.awaitOrder(t.Context()); err != nil {
		return err
	}

	restoreFile()
	return o.expect(t, 0, "shoal up && shoal env rm APP_USER APP_PASSWORD")
}
