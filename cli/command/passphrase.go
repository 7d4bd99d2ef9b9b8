package command

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"golang.org/x/term"

	"shoal/cli/compose"
	"shoal/cli/flags"
	"shoal/internal/bounded"
	"shoal/internal/secret"
)

// passphraseVariable has the passphrase of backups, for scripts.
const passphraseVariable = "SHOAL_BACKUP_PASSPHRASE"

// byteOrderMark is what editors on Windows put at the start of a text.
const byteOrderMark = "\uFEFF"

// PassphraseFlag is the flag that Passphrase reads.
func PassphraseFlag() *flags.Flag {
	return flags.Text("passphrase-file", "", "File with the passphrase; otherwise "+passphraseVariable+" has it, or the terminal asks for it")
}

// AtTerminal reports whether a user can be asked.
func (c *CLI) AtTerminal() bool {
	f, ok := c.In.(*os.File)
	return ok && term.IsTerminal(int(f.Fd()))
}

// Passphrase is the passphrase of backups. White space and a byte order mark around it are not part of it,
// wherever it comes from.
type Passphrase struct {
	// Spellings has the passphrase first. Any others are what earlier releases made of the same input, and
	// open the backups of those releases.
	Spellings []secret.Value
	// Earlier is the spelling that earlier releases took from the same source.
	Earlier secret.Value
}

// Text returns the passphrase for a new backup.
func (p Passphrase) Text() string { return p.Spellings[0].Reveal() }

// newPassphrase returns the passphrase in a text. Earlier releases removed only line ends from a file, and all
// surrounding white space from the variable.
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

// Passphrase returns the passphrase of a backup. For a new backup the terminal asks for it twice, and not at
// all if the input is busy with the backup itself.
func (c *CLI) Passphrase(in Input, isNew, inputBusy bool) (Passphrase, error) {
	if path := in.Text("passphrase-file"); path != "" {
		return passphraseFrom(path)
	}
	if Env(passphraseVariable, "") != "" {
		return newPassphrase(os.Getenv(passphraseVariable), true), nil
	}
	if inputBusy || !c.AtTerminal() {
		return Passphrase{}, errors.New("no passphrase: use --passphrase-file, or " + passphraseVariable)
	}
	text, err := c.readHidden("Passphrase: ")
	if err != nil || !isNew {
		return newPassphrase(text, false), err
	}
	again, err := c.readHidden("Repeat it: ")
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
	// Text removes the mark, but a variable that was filled from this file has it.
	if bytes.HasPrefix(raw, []byte(byteOrderMark)) {
		text = raw
	}
	p := newPassphrase(string(text), false)
	if p.Earlier.IsZero() {
		return Passphrase{}, fmt.Errorf("--passphrase-file %s is empty", path)
	}
	return p, nil
}

// readHidden reads one line from the terminal without echo. The prompt is not on stdout, where the backup may go.
func (c *CLI) readHidden(prompt string) (string, error) {
	fmt.Fprint(c.Err, prompt)
	text, err := term.ReadPassword(int(c.In.(*os.File).Fd()))
	fmt.Fprintln(c.Err)
	if err == nil && len(text) == 0 {
		err = errors.New("it is empty")
	}
	if err != nil {
		return "", fmt.Errorf("read the passphrase: %w", err)
	}
	return string(text), nil
}
