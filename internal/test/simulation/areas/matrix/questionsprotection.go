package matrix

import (
	"errors"
	"io"
	"os"
	"strings"

	"filippo.io/age"
	"filippo.io/age/armor"

	"github.com/shoal-cluster/shoal/internal/test/simulation/world"
)

// protectionQuestions are about secrets, and about settings that confine or check a container.
var protectionQuestions = []question{
	{
		name:     "ciphertext",
		cause:    func(t *trial) { t.addEncryptedSecret() },
		messages: []string{"password.age is encrypted, so services would get ciphertext"},
		fix:      (*trial).addDecryptionFlags,
	},
	{
		name: "forgotten-decryption",
		cause: func(t *trial) {
			t.addEncryptedSecret()
			t.addDecryptionFlags()
			t.deploy(t.deployed)
			t.project.flags = nil
		},
		messages: []string{"password.age is encrypted, so services would get ciphertext"},
		fix:      (*trial).addDecryptionFlags,
	},
	{
		name:     "ciphertext-for-tasks",
		cause:    func(t *trial) { t.addEncryptedSecret() },
		messages: []string{"mount the file as a config if the tasks decrypt it"},
		fix: func(t *trial) {
			for _, fields := range []object{t.project.compose, t.project.app()} {
				fields["configs"] = fields["secrets"]
				delete(fields, "secrets")
			}
		},
	},
	{
		name:     "plain-http",
		needsGit: true,
		cause: func(t *trial) {
			t.createSecret("git-token", "t0ken-of-the-repository")
			t.project.flags = []string{"--git-secret", "git-token"}
		},
		messages: []string{"secret git-token is sent unencrypted to http://", "--yes"},
		// The simulated server has no HTTPS. One confirmation must last for later deployments.
		fix: func(t *trial) {
			t.git.RequireToken(repository, "t0ken-of-the-repository")
			t.develop(append(t.publish(t.deployed, "main"), "--yes")...)
		},
	},
	{
		name:     "own-profile",
		prepare:  func(p *project) { p.hasSwarmRules = true },
		cause:    func(t *trial) { t.project.app()["security_opt"] = []any{"no-new-privileges", "apparmor=shop"} },
		messages: []string{`would run without "security_opt: apparmor=shop"`, "remove the option"},
		fix:      func(t *trial) { t.project.app()["security_opt"] = []any{"no-new-privileges"} },
	},
	{
		name:     "route-without-network",
		prepare:  func(p *project) { p.hasSwarmRules = true },
		cause:    func(t *trial) { t.project.app()["network_mode"] = "none" },
		messages: []string{`would run without "network_mode: none"`, "remove either those or network_mode"},
		fix:      func(t *trial) { delete(t.project.app(), "network_mode") },
	},
	{
		name:     "ignored-health-check",
		cause:    func(t *trial) { t.project.app().at("healthcheck")["test"] = []any{"true"} },
		messages: []string{"would run without its health check", `with "CMD"`},
		fix:      func(t *trial) { t.project.app().at("healthcheck")["test"] = []any{"CMD", "true"} },
	},
}

const ageKeySecret = "age-key"

// addEncryptedSecret gives the app a secret whose file is encrypted, and makes the key available to the developer and to git.
func (t *trial) addEncryptedSecret() {
	key, err := age.GenerateHybridIdentity()
	world.Must(err)
	var file strings.Builder
	armored := armor.NewWriter(&file)
	plain, err := age.Encrypt(armored, key.Recipient())
	world.Must(err)
	_, err = io.WriteString(plain, "open-sesame")
	world.Must(errors.Join(err, plain.Close(), armored.Close()))

	t.project.files["password.age"] = file.String()
	t.project.compose.at("secrets", "password")["file"] = "./password.age"
	t.project.app().add("secrets", "password")
	world.Must(os.Setenv("SOPS_AGE_KEY", key.String())) // Each story has its own process.
	t.createSecret(ageKeySecret, key.String())
}

func (t *trial) addDecryptionFlags() {
	t.project.flags = []string{"--decrypt"}
	if t.project.method == fromGit {
		t.project.flags = []string{"--age-secret", ageKeySecret}
	}
}

func (t *trial) createSecret(name, content string) {
	outcome := t.Manager().Run(world.Command{Args: []string{"secret", "create", name, "-"}, Stdin: content})
	t.expectExit("the creation of secret "+name, outcome, 0)
}
