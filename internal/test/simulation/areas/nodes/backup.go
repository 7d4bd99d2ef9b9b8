package nodes

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/cluster/backup"
	"github.com/shoal-cluster/shoal/cluster/client"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/simulation/areas/fullbackups"
	"github.com/shoal-cluster/shoal/internal/test/simulation/play"
	"github.com/shoal-cluster/shoal/internal/test/simulation/story"
	"github.com/shoal-cluster/shoal/internal/test/simulation/world"
)

// clusterBackup is a saved backup of the cluster. Most backups bypass the command line, because deriving a key from the
// passphrase takes as much processor time as a whole story.
type clusterBackup struct {
	file  string // the encrypted file, if the command line has saved the backup
	plain []byte // the response of the API otherwise

	began time.Time
	// before and after are the states of the cluster at the beginning and at the end of the backup. They are nil if a fault
	// may have hidden commits from the simulation.
	before, after *store.View
	// managerID is the node ID that a restored manager gets.
	managerID string
	// isFull stands for the last backup of the area fullbackups.
	isFull bool
	// at, if it is not zero, stands for that time of the continuous backup instead.
	at time.Time
}

// save saves a backup of the cluster. With "cli", the command line encrypts it.
func (a *area) save(r *play.Run, args story.Args) {
	b := &clusterBackup{began: time.Now(), before: r.State(), managerID: leader(r).NodeID()}
	var err error
	if args.Bool("cli") {
		err = b.saveFile(r)
	} else {
		err = b.savePlain(r.Manager())
	}
	if err != nil {
		r.Tracef("the operator has no backup of the cluster: %v", err)
		return
	}
	b.after = r.State()
	if r.Facts.HeldSince(b.began.Add(-5*time.Second), play.Fact{Kind: play.Fault}) {
		b.before, b.after = nil, nil
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.backup = b
}

func passphraseFile(r *play.Run) string {
	file := filepath.Join(r.Dir("cluster-backups"), "passphrase")
	world.Must(os.WriteFile(file, []byte("a passphrase for the simulation\n"), 0o600))
	return file
}

func (b *clusterBackup) saveFile(r *play.Run) error {
	b.file = filepath.Join(r.Dir("cluster-backups"), fmt.Sprint(b.began.UnixNano(), ".backup"))
	outcome := run(r, "backup", "save", "--passphrase-file", passphraseFile(r), b.file)
	if !outcome.OK() || strings.Contains(outcome.Stderr, "no quorum") || leader(r).NodeID() != b.managerID {
		return errors.New("the command has failed, or the leader has changed")
	}
	return nil
}

func (b *clusterBackup) savePlain(manager *world.Host) error {
	ctx, cancel := context.WithTimeout(context.Background(), commandTimeout)
	defer cancel()
	api := client.NewUnix(manager.Socket)
	response, err := api.SaveBackup(ctx)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if b.plain, err = io.ReadAll(response.Body); err != nil {
		return err
	}
	return backup.Read(bytes.NewReader(b.plain), func(header backup.Header, _ io.Reader) error {
		if header.Behind {
			return errors.New("the managers have no quorum")
		}
		b.managerID = header.Manager.NodeID
		return api.RecordBackup(ctx, endpoint.BackupSaved{Saved: header.Saved})
	})
}

// restoreOn restores the backup on a host.
func (b *clusterBackup) restoreOn(r *play.Run, h *world.Host, force bool) error {
	if b.file != "" || b.isFull {
		command := []string{"backup", "restore", "--passphrase-file", passphraseFile(r), b.file}
		if b.isFull {
			command = fullbackups.Command(r, "restore")
			if !b.at.IsZero() {
				command = fullbackups.ContinuousCommand(r, "restore", "--at", b.at.UTC().Format(time.RFC3339Nano))
			}
			if planned := h.Shoal(append(command, "--dry-run")...); !planned.OK() {
				return errors.New(planned.String())
			}
		}
		outcome := h.Shoal(append(command, "--advertise-addr", h.Addr.String(), fmt.Sprint("--force=", force))...)
		if !outcome.OK() {
			return errors.New(outcome.String())
		}
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	params := endpoint.RestoreParams{ListenAddr: "0.0.0.0:2377", AdvertiseAddr: h.Addr.String(), Force: force}
	_, err := client.NewUnix(h.Socket).RestoreBackup(ctx, params, bytes.NewReader(b.plain))
	r.Tracef("%s: restore the cluster (force: %t): %v", h.Name, force, err)
	return err
}
