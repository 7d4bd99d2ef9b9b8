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
	"github.com/shoal-cluster/shoal/service/compose"
)

// passphraseVariable is the environment variable in which scripts can pass the backup passphrase.
const passphraseVariable = "SHOAL_BACKUP_PASSPHRASE"

// byteOrderMark is the Unicode byte order mark, which editors on Windows write at the start of a text file.
const byteOrderMark = "\uFEFF"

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

// Passphrase is a backup passphrase. Surrounding white space and a byte order mark are not part of the
// passphrase, regardless of its source.
type Passphrase struct {
	// Spellings lists the passphrases to try when a backup is decrypted. The first entry is the passphrase
	// itself. Any further entries are the variants that earlier releases derived from the same input, which
	// are needed to decrypt backups from those releases.
	Spellings []secret.Value
	// Earlier is the variant of the passphrase that earlier releases would have read from the same source.
	Earlier secret.Value
}

// Text returns the passphrase for a new backup.
func (p Passphrase) Text() string { return p.Spellings[0].Reveal() }

// newPassphrase extracts the passphrase from the input text. Earlier releases removed only line endings from
// a passphrase file, but all surrounding white space from the environment variable.
func newPassphrase(text string, isVariable bool) Passphrase {
	unmarked := strings.TrimPrefix(text, byteOrderMark)
	asFile := strings.TrimRight(unmarked, "\r\n")
	asVariable := strings.TrimSpace(text)
	p := Passphrase{Earlier: secret.New(asFile)}
	if isVariable && asVariable != "" {
		p.Earlier = secret.New(asVariable)
	}
	for _, spelling := range []string{strings.TrimSpace(unmarked), asFile, asVariable} {
		if spelling != "" && !slices.Contains(p.Spellings, secret.New(spelling)) {
			p.Spellings = append(p.Spellings, secret.New(spelling))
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
		return newPassphrase(os.Getenv(passphraseVariable), true), nil
	}
	if inputBusy || !c.ReadsTerminal() {
		return Passphrase{}, errors.New("no passphrase given: use --passphrase-file, or set " + passphraseVariable)
	}
	text, err := c.readHidden("Passphrase: ")
	if err != nil || !isNew {
		return newPassphrase(text, false), err
	}
	again, err := c.readHidden("Repeat the passphrase: ")
	if err == nil && again != text {
		err = errors.New("the two passphrases differ")
	}
	return newPassphrase(text, false), err
}

func passphraseFrom(path string) (Passphrase, error) {
	raw, err := bounded.ReadFile(path, bounded.MaxFile)
	if err != nil {
		return Passphrase{}, fmt.Errorf("--passphrase-file: %w", err)
	}
	text, err := compose.Text(path, raw)
	if err != nil {
		return Passphrase{}, fmt.Errorf("--passphrase-file: %w", err)
	}
	// compose.Text removes the byte order mark. Keep the mark here, because an environment variable that was
	// set from this file would contain it.
	if bytes.HasPrefix(raw, []byte(byteOrderMark)) {
		text = raw
	}
	p := newPassphrase(string(text), false)
	if p.Earlier.IsZero() {
		return Passphrase{}, fmt.Errorf("--passphrase-file %s is empty", path)
	}
	return p, nil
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
