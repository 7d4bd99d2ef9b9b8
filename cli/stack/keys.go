package stack

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/service/compose/encrypted"
)

// keysFor returns the keys that decrypt encrypted files, or nil if the files must stay encrypted.
func keysFor(cli *command.CLI, in command.Input) *encrypted.Keys {
	if !in.Bool("decrypt") {
		return nil
	}
	return userKeys()
}

// userKeys reads decryption keys from the same locations as sops. Problems with a location are only reported
// if no key can decrypt a file.
func userKeys() *encrypted.Keys {
	keys := &encrypted.Keys{Hint: "set SOPS_AGE_KEY_FILE to a file that contains a matching key"}
	if text := command.Env("SOPS_AGE_KEY", ""); text != "" {
		_ = keys.Add("SOPS_AGE_KEY", secret.New(text))
	}
	add := func(path string, optional bool) {
		text, err := command.ReadText(path)
		if err == nil {
			_ = keys.Add(path, secret.New(string(text)))
		} else if !optional || !errors.Is(err, fs.ErrNotExist) {
			keys.Skip(path, err)
		}
	}
	for _, name := range []string{"SOPS_AGE_KEY_FILE", "SOPS_AGE_SSH_PRIVATE_KEY_FILE"} {
		if path := command.Env(name, ""); path != "" {
			add(path, false)
		}
	}
	config, _ := os.UserConfigDir()
	if runtime.GOOS == "darwin" {
		config = command.Env("XDG_CONFIG_HOME", config)
	}
	if config != "" {
		add(filepath.Join(config, "sops", "age", "keys.txt"), true)
	}
	if home, err := os.UserHomeDir(); err == nil {
		add(filepath.Join(home, ".ssh", "id_ed25519"), true)
		add(filepath.Join(home, ".ssh", "id_rsa"), true)
	}
	return keys
}
