package volumes

import (
	"context"
	"os"
	"path/filepath"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/internal/test/simulation/outside"
	"github.com/shoal-cluster/shoal/internal/test/simulation/play"
	"github.com/shoal-cluster/shoal/internal/test/simulation/world"
	"github.com/shoal-cluster/shoal/task/volume/backup"
	"github.com/shoal-cluster/shoal/task/volume/target"
)

const (
	passphrase = "correct horse"
	s3Folder   = "volumes"
	s3Port     = "9047"
)

// location names the repository of a volume at a backup target.
type location struct{ url, volume string }

// prepareTargets starts the S3 server, and gives all commands its credentials.
func (a *area) prepareTargets(r *play.Run) {
	var err error
	a.s3, err = outside.NewS3(outside.IP + ":" + s3Port)
	world.Must(err)
	world.Must(os.Setenv("AWS_ACCESS_KEY_ID", outside.S3AccessKey))
	world.Must(os.Setenv("AWS_SECRET_ACCESS_KEY", outside.S3SecretKey))
	world.Must(os.WriteFile(passphraseFile(r), []byte(passphrase+"\n"), 0o600))
}

func passphraseFile(r *play.Run) string { return filepath.Join(r.Dir("volumes"), "passphrase") }

// locate returns the repository for the word that a story uses for a target: "s3" or "directory". All hosts share the
// directory, as if it were on a file server.
func (a *area) locate(r *play.Run, word, volume string) location {
	if word == "directory" {
		return location{r.Dir("volume-backups"), volume}
	}
	return location{a.s3.URL(s3Folder), volume}
}

// commandFor returns a volume command with the arguments that name a repository.
func (a *area) commandFor(r *play.Run, verb string, at location) []string {
	command := []string{"volume", verb, at.volume, at.url, "--passphrase-file", passphraseFile(r)}
	if strings.HasPrefix(at.url, "s3:") {
		command = append(command, "--s3-endpoint", a.s3.Endpoint())
	}
	return command
}

// createRepository creates a repository if there is none, and reports whether there is one. The repositories that
// shoal creates take a second of processor time to open, which a story cannot afford.
func (a *area) createRepository(r *play.Run, at location) bool {
	a.mu.Lock()
	known := a.repository(at)
	exists := known.exists
	a.mu.Unlock()
	cluster := r.State().Cluster()
	if exists || cluster == nil {
		return exists
	}
	config := target.Config{URL: at.url}
	if strings.HasPrefix(at.url, "s3:") {
		config.S3Endpoint = a.s3.Endpoint()
		config.S3AccessKey = outside.S3AccessKey
		config.S3SecretKey = secret.New(outside.S3SecretKey)
	}
	ctx := context.Background()
	objects, err := target.Open(ctx, config)
	world.Must(err)
	defer objects.Close()
	options := backup.Options{Volume: at.volume, Passphrase: secret.New(passphrase), ClusterID: cluster.ID, Write: true, WorkFactor: 1}
	if _, err := backup.Open(ctx, objects, options); err != nil {
		r.Tracef("the repository of volume %s cannot be created: %v", at.volume, err)
		return false
	}
	a.editRepository(at, func(known *repository) { known.exists = true })
	return true
}
