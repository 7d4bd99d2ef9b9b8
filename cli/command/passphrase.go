package command

import (
	"errors"
	"fmt"
	"os"
	"strings"

	"golang.org/x/term"

	"shoal/cli/flags"
)

// passphraseVariable has the passphrase of backups, for scripts.
const passphraseVariable = "SHOAL_BACKUP_PASSPHRASE"

// PassphraseFlag is the flag that Passphrase reads.
func PassphraseFlag() *flags.Flag {
	return flags.Text("passphrase-file", "", "File with the passphrase; otherwise "+passphraseVariable+" has it, or the terminal asks for it")
}

// AtTerminal reports whether a user can be asked.
func (c *CLI) AtTerminal() bool {
	f, ok := c.In.(*os.File)
	return ok && term.IsTerminal(int(f.Fd()))
}

// Passphrase returns the passphrase of a backup. For a new backup the terminal asks for it twice, and not at
// all if the input is busy with the backup itself.
func (c *CLI) Passphrase(in Input, isNew, inputBusy bool) (string, error) {
	if path := in.Text("passphrase-file"); path != "" {
		return passphraseFrom(path)
	}
	if text := Env(passphraseVariable, ""); text != "" {
		return text, nil
	}
	if inputBusy || !c.AtTerminal() {
		return "", errors.New("no passphrase: use --passphrase-file, or " + passphraseVariable)
	}
	text, err := c.readHidden("Passphrase: ")
	if err != nil || !isNew {
		return text, err
	}
	again, err := c.readHidden("Repeat it: ")
	if err == nil && again != text {
		err = errors.New("the two passphrases differ")
	}
	return text, err
}

func passphraseFrom(path string) (string, error) {
	raw, err := ReadText(path)
	if err != nil {
		return "", fmt.Errorf("--passphrase-file: %w", err)
	}
	text := strings.TrimRight(string(raw), "\r\n")
	if text == "" {
		return "", fmt.Errorf("--passphrase-file %s is empty", path)
	}
	return text, nil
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
