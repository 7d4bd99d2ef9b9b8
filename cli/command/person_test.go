package command

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/shoal-cluster/shoal/internal/test/testenv"
)

func TestPersonOverSSH(t *testing.T) {
	testenv.Need(t, testenv.Programs("git"))
	config := filepath.Join(t.TempDir(), "gitconfig")
	t.Chdir(t.TempDir())
	t.Setenv("GIT_CONFIG_GLOBAL", config)
	t.Setenv("GIT_CONFIG_NOSYSTEM", "true")
	t.Setenv("SUDO_USER", "")
	for _, tt := range []struct{ host, email, variable, want string }{
		{host: "ssh://root@h1", email: "ann@example.com", want: "ann@example.com"},
		{host: "ssh://root@h1", email: "ann@example.com", variable: "Bob", want: "Bob"},
		{host: "ssh://root@h1", want: localAccount()},
		{host: "ssh://root@h1", email: "\x1b[2J", want: localAccount()},
		{host: DefaultHost, email: "shared@example.com"}, // Everyone who logs in as root has the same git settings.
	} {
		t.Setenv(personVariable, tt.variable)
		if err := os.WriteFile(config, []byte("[user]\nemail = "+tt.email+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		if got, err := personFor(tt.host); got != tt.want || err != nil {
			t.Errorf("%+v: got %q, %v", tt, got, err)
		}
	}
}
