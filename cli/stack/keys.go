package stack

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"

	"shoal/cli/command"
	"shoal/cli/compose/encrypted"
	"shoal/internal/secret"
)

// decrypts reports whether a command may have keys for encrypted files.
func decrypts(cli *command.CLI, in command.Input) bool {
	return cli.Checkout != nil && !cli.Checkout.AgeKeys.IsZero() || in.Bool("decrypt")
}

// keysFor returns the keys for encrypted files, or nil if these are to stay encrypted.
func keysFor(cli *command.CLI, in command.Input) *encrypted.Keys {
	switch {
	case cli.Checkout != nil && !cli.Checkout.AgeKeys.IsZero():
		keys := &encrypted.Keys{}
		_ = keys.Add("the stack's age keys", cli.Checkout.AgeKeys) // reported if no key fits
		return keys
	case !in.Bool("decrypt"):
		return nil
	case !atUser(cli):
		return &encrypted.Keys{}
	}
	return userKeys()
}

// userKeys reads the keys where sops looks for them. Keys reports what is wrong with a place if no key fits.
func userKeys() *encrypted.Keys {
	keys := &encrypted.Keys{Hint: "name the file of a key that fits with SOPS_AGE_KEY_FILE"}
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
