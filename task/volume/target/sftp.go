package target

import (
	"errors"
	"io/fs"
	"os"
	"path"

	"github.com/pkg/sftp"
)

// sftpFS is a directory in an SFTP session. Atomic file replacement and fsync are OpenSSH extensions, which
// sftpFS uses if the host supports them.
type sftpFS struct {
	client     *sftp.Client
	root       string
	disconnect func()
}

func (s *sftpFS) path(name string) string { return path.Join(s.root, name) }

func (s *sftpFS) Stat(name string) (fs.FileInfo, error) { return s.client.Stat(s.path(name)) }

func (s *sftpFS) Remove(name string) error { return s.client.Remove(s.path(name)) }

func (s *sftpFS) mkdir(name string) error { return s.client.Mkdir(s.path(name)) }

func (s *sftpFS) readDir(name string) ([]fs.FileInfo, error) { return s.client.ReadDir(s.path(name)) }

func (s *sftpFS) Rename(from, to string) error {
	if _, ok := s.client.HasExtension("posix-rename@openssh.com"); ok {
		return s.client.PosixRename(s.path(from), s.path(to))
	}
	return s.client.Rename(s.path(from), s.path(to))
}

func (s *sftpFS) openFile(name string, flags int) (file, error) {
	f, err := s.client.OpenFile(s.path(name), flags)
	return sftpFile{f}, err
}

func (s *sftpFS) syncDir(name string) error {
	f, err := s.openFile(name, os.O_RDONLY)
	if err == nil {
		err = errors.Join(f.Sync(), f.Close())
	}
	if errors.As(err, new(*sftp.StatusError)) || errors.Is(err, fs.ErrPermission) {
		return nil // only some hosts allow opening a directory like a file
	}
	return err
}

type sftpFile struct{ *sftp.File }

func (f sftpFile) Sync() error {
	err := f.File.Sync()
	if status, ok := errors.AsType[*sftp.StatusError](err); ok && status.FxCode() == sftp.ErrSSHFxOpUnsupported {
		return nil
	}
	return err
}
