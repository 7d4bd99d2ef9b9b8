package command

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"golang.org/x/term"

	"github.com/shoal-cluster/shoal/cli/flags"
	"github.com/shoal-cluster/shoal/cluster/lib/bounded"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/cluster/lib/userfile"
)

// passphraseVariable is the environment variable in which scripts can pass the backup passphrase.
const passphraseVariable = "SHOAL_BACKUP_PASSPHRASE"

// PassphraseFlag returns the --passphrase-file flag, which CLI.Passphrase reads.
func PassphraseFlag() *flags.Flag {
	return flags.Text("passphrase-file", "", "File with the passphrase; by default the passphrase is read from "+passphraseVariable+
		" or prompted for")
}

// AtTerminal reports whether to ask a question that has a default: stdin is a terminal, and not that of a CI job. A prompt
// without which the command would fail needs only ReadsTerminal, because a script may answer it.
func (c *CLI) AtTerminal() bool { return c.ReadsTerminal() && !InCI() }

// ReadsTerminal reports whether stdin is a terminal.
func (c *CLI) ReadsTerminal() bool {
	f, ok := c.In.(*os.File)
	return ok && term.IsTerminal(int(f.Fd()))
}

// Passphrase lists the spellings of a backup passphrase to try when a backup is decrypted. The first entry is the
// passphrase itself, without surrounding white space and a byte order mark, regardless of its source. Any further
// entries keep these, because a backup may be encrypted with such a variant.
type Passphrase []secret.Value

// Text returns the passphrase for a new backup.
func (p Passphrase) Text() string { return p[0].Reveal() }

// newPassphrase extracts the passphrase from the input text. A backup may be encrypted with the text of a file
// without its line ending, or with the text of the environment variable without surrounding white space.
func newPassphrase(text string) (p Passphrase) {
	decoded, _ := userfile.Text("the passphrase", []byte(text)) // Only a file must be valid text.
	unmarked := string(decoded)
	asFile := strings.TrimRight(unmarked, "\r\n")
	asVariable := strings.TrimSpace(text)
	for _, spelling := range []string{strings.TrimSpace(unmarked), asFile, asVariable} {
		if spelling != "" && !slices.Contains(p, secret.New(spelling)) {
			p = append(p, secret.New(spelling))
		}
	}
	return p
}

// Passphrase returns the passphrase for a backup. For a new backup, the user is prompted twice. The user is
// not prompted if stdin is used to read the backup itself.
func (c *CLI) Passphrase(in Input, isNew, inputBusy bool) (Passphrase, error) {
	if path := in.Text("passphrase-file"); path != "" {
		return passphraseFrom(path)
	}
	if Env(passphraseVariable, "") != "" {
		return newPassphrase(os.Getenv(passphraseVariable)), nil
	}
	if inputBusy || !c.ReadsTerminal() {
		return nil, errors.New("no passphrase given: use --passphrase-file, or set " + passphraseVariable)
	}
	text, err := c.readHidden("Passphrase: ")
	if err != nil || !isNew {
		return newPassphrase(text), err
	}
	again, err := c.readHidden("Repeat the passphrase: ")
	if err == nil && again != text {
		err = errors.New("the two passphrases differ")
	}
	return newPassphrase(text), err
}

func passphraseFrom(path string) (Passphrase, error) {
	raw, err := bounded.ReadFile(path, bounded.MaxFile)
	if err != nil {
		return nil, fmt.Errorf("--passphrase-file: %w", err)
	}
	text, err := userfile.Text(path, raw)
	if err != nil {
		return nil, fmt.Errorf("--passphrase-file: %w", err)
	}
	if len(bytes.TrimRight(text, "\r\n")) == 0 {
		return nil, fmt.Errorf("--passphrase-file %s is empty", path)
	}
	// One spelling keeps the byte order mark, as an environment variable that was set from this file would.
	return newPassphrase(string(raw)), nil
}

// readHidden reads a passphrase from the terminal.
func (c *CLI) readHidden(prompt string) (string, error) {
	text, err := c.AskHidden(prompt)
	if err == nil && len(text) == 0 {
		err = errors.New("the passphrase is empty")
	}
	if err != nil {
		return "", fmt.Errorf("read the passphrase: %w", err)
	}
	return string(text), nil
}

// AskHidden reads one line from the terminal without echo; see ReadsTerminal. The prompt goes to stderr, because a command
// may write data to stdout.
func (c *CLI) AskHidden(prompt string) ([]byte, error) {
	fmt.Fprint(c.Err, prompt)
	defer fmt.Fprintln(c.Err)
	return term.ReadPassword(int(c.In.(*os.File).Fd()))
}
