package swarm

import (
	"errors"
	"fmt"
	"io"
	"os"

	"filippo.io/age"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cluster/backup"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
)

// The client encrypts and decrypts backups, so that the daemon never sees the passphrase.

// sealBackup copies a backup from r to w and encrypts it. It fails if the backup is not complete.
func sealBackup(w io.Writer, r io.Reader, passphrase string) (h backup.Header, err error) {
	to, err := age.NewScryptRecipient(passphrase)
	if err != nil {
		return h, err
	}
	sealed, err := age.Encrypt(w, to)
	if err != nil {
		return h, err
	}
	err = backup.Read(io.TeeReader(r, sealed), func(is backup.Header, _ io.Reader) error {
		h = is
		return nil
	})
	if err != nil {
		return h, err
	}
	return h, sealed.Close()
}

// openedBackup reads a decrypted backup. It saves read errors in err, because the HTTP client hides the
// reason why a request body cannot be read.
type openedBackup struct {
	io.Reader
	name string // file name for error messages
	err  error
}

func (o *openedBackup) Read(p []byte) (int, error) {
	n, err := o.Reader.Read(p)
	if err != nil && !errors.Is(err, io.EOF) {
		o.err = errors.New(o.name + ": the backup is damaged, was modified, or is truncated: use another copy, or an earlier backup")
		return n, o.err
	}
	return n, err
}

// withBackup opens and decrypts the backup file named by the first argument, calls use, and closes the file.
func withBackup(cli *command.CLI, in command.Input, use func(plain *openedBackup) error) error {
	path, r := in.Args[0], cli.In
	if path != "-" {
		f, err := os.Open(path)
		if err != nil {
			return err
		}
		defer f.Close()
		r = f
	}
	passphrase, err := cli.Passphrase(in, false, path == "-")
	if err != nil {
		return err
	}
	plain, err := unsealBackup(r, secret.RevealAll(passphrase)...)
	if err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	plain.name = path
	return use(plain)
}

// unsealBackup decrypts a backup. It tries each given spelling of the passphrase until one works.
func unsealBackup(r io.Reader, spellings ...string) (*openedBackup, error) {
	var ids []age.Identity
	for _, spelling := range spellings {
		id, err := age.NewScryptIdentity(spelling)
		if err != nil {
			return nil, err
		}
		ids = append(ids, id)
	}
	plain, err := age.Decrypt(r, ids...)
	if errors.Is(err, age.ErrIncorrectIdentity) {
		return nil, errors.New("wrong passphrase")
	}
	if err != nil {
		return nil, errors.New("the file is not a backup of a shoal cluster, or its beginning is damaged")
	}
	return &openedBackup{Reader: plain}, nil
}
