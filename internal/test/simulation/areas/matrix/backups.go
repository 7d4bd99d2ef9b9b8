package matrix

import (
	"context"
	"os"
	"path/filepath"

	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/internal/test/simulation/areas/fullbackups"
	"github.com/shoal-cluster/shoal/internal/test/simulation/world"
	"github.com/shoal-cluster/shoal/service/volumes"
	"github.com/shoal-cluster/shoal/task/volume/backup"
	"github.com/shoal-cluster/shoal/task/volume/target"
)

const passphrase = "a passphrase for the matrix"

// restoreState replaces the lost manager from a backup of the cluster's state. The worker keeps all data.
func restoreState(t *trial) {
	file := filepath.Join(t.Dir("backups"), "cluster.backup")
	t.save("backup", "save", file, t.passphraseFlag())
	t.Leader().Unplug()
	t.restoreOnNewHost("backup", "restore", file, t.passphraseFlag())
	t.expectRecovery()
}

// restoreVolume backs up only one volume, because that must cover the volume's whole group. The restore names all members.
func restoreVolume(t *trial) {
	all := t.volumes()
	if len(all) == 0 {
		t.failf("the cluster lists no volume for the app's data")
		return
	}
	dir := t.Dir("backups")
	for _, v := range all {
		t.createRepository(dir, v.Name)
	}
	name := all[0].Name
	saved := t.save("volume", "backup", name, dir, t.passphraseFlag())
	command := []string{"volume", "restore", name}
	for _, member := range volumes.OtherData(volumes.NewSurvey(t.State()).Volume(name)) {
		if !member.IsHostPath() {
			command = append(command, member.Name)
		}
	}
	t.restore(production, saved, func() { t.administer(append(command, dir, "--force", t.passphraseFlag())...) })
	t.expectServing(production, t.deployed)
}

// restoreStack undoes a later release together with its writes.
func restoreStack(t *trial) {
	first := t.deployed
	saved := t.saveEverything()
	t.deploy(t.newRelease())
	command := fullbackups.Command(t.Run, "restore", "--stack", production.name, "--force")
	t.restore(production, saved, func() { t.administer(command...) })
	t.expectServing(production, first)
}

func restoreCopy(t *trial) {
	saved := t.saveEverything()
	copied := stack{name: "rehearsal", isIsolated: true}
	command := fullbackups.Command(t.Run, "restore", "--stack", production.name, "--as", copied.name)
	t.restore(copied, saved, func() { t.administer(command...) })
	t.expectServing(copied, t.deployed)
	t.expectServing(production, t.deployed)
}

// restoreEverything restores a full backup on a new server, after the loss of all hosts.
func restoreEverything(t *trial) {
	saved := t.saveEverything()
	for _, h := range t.Hosts() {
		h.Unplug()
	}
	t.restore(production, saved, func() { t.restoreOnNewHost(fullbackups.Command(t.Run, "restore")...) })
	t.expectServing(production, t.deployed)
}

// save runs a backup command. The app then writes records that the backup does not have.
func (t *trial) save(command ...string) period {
	saved := during(func() { t.administer(command...) })
	t.expectServing(production, t.deployed)
	return saved
}

func (t *trial) saveEverything() period {
	fullbackups.CreateCatalog(t.Run)
	return t.save(fullbackups.Command(t.Run, "save", "--all")...)
}

// restore runs a step after which a stack must have the data that production had when it was saved.
func (t *trial) restore(to stack, saved period, step func()) {
	restoring := during(step)
	if t.err == nil {
		t.ledger.restore(to, saved, restoring.from)
	}
}

func (t *trial) restoreOnNewHost(command ...string) {
	h := t.BootHost()
	t.runOn(h, append(command, "--advertise-addr", h.Addr.String())...)
}

func (t *trial) passphraseFlag() string {
	file := filepath.Join(t.Dir("home"), "passphrase")
	world.Must(os.WriteFile(file, []byte(passphrase), 0o600))
	return "--passphrase-file=" + file
}

// createRepository creates the repository of a volume with a cheap key. A repository that shoal creates takes more
// processor time to open than a whole cell.
func (t *trial) createRepository(dir, volume string) {
	ctx := context.Background()
	objects, err := target.Open(ctx, target.Config{URL: dir})
	world.Must(err)
	_, err = backup.Open(ctx, objects, backup.Options{
		Volume:     volume,
		Passphrase: secret.New(passphrase),
		ClusterID:  t.State().Cluster().ID,
		Write:      true,
		WorkFactor: 1,
	})
	world.Must(err)
	world.Must(objects.Close())
}
