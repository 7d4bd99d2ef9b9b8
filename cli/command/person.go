package command

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"os/user"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// personVariable is the environment variable that overrides the name that personFor would find.
const personVariable = "SHOAL_PERSON"

// personFor returns the value of api.PersonHeader for the daemon at an address, or "" if the daemon's own name for the
// caller is as good.
func personFor(host string) (string, error) {
	if name := strings.TrimSpace(os.Getenv(personVariable)); name != "" {
		if err := api.CheckPerson(name); err != nil {
			return "", fmt.Errorf("%s=%w", personVariable, err)
		}
		return name, nil
	}
	var sources []func() string
	switch {
	case strings.HasPrefix(host, "ssh://"):
		sources = append(sources, gitEmail, localAccount)
	case os.Geteuid() == 0:
		sources = append(sources, sudoUser)
	}
	for _, find := range sources {
		if name := find(); name != "" && api.CheckPerson(name) == nil {
			return name, nil
		}
	}
	return "", nil
}

// gitEmail returns the email address that the user's commits have, or "".
func gitEmail() string {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	email, _ := exec.CommandContext(ctx, "git", "config", "--get", "user.email").Output() // git may be missing, or have no address.
	return strings.TrimSpace(string(email))
}

// localAccount returns USER@HOST for this machine, or "".
func localAccount() string {
	me, userErr := user.Current()
	host, hostErr := os.Hostname()
	if userErr != nil || hostErr != nil {
		return ""
	}
	return me.Username + "@" + host
}

// sudoUser returns the user who has become root with sudo, or "".
func sudoUser() string {
	if name := os.Getenv("SUDO_USER"); name != "root" {
		return name
	}
	return ""
}
