package compose

import (
	"slices"
	"strconv"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/compose/projectdir"
)

// Upload is the archive of a project path, which the stack's secrets refer to by the digests of its parts.
type Upload struct {
	// Path is the name in the project, such as ./conf.
	Path    string
	archive *projectdir.Archive
}

// Blobs returns the parts of the archive.
func (u Upload) Blobs() []api.Blob { return u.archive.Blobs }

// Read calls use with the data of the given parts. It may read the project's files again, and fails if they have changed.
func (u Upload) Read(blobs []api.Blob, use func(blob api.Blob, data []byte) error) error {
	return u.archive.EachPart(blobs, use)
}

// addSecrets adds a path's archive to the stack, and to the services that mount the path.
func (a *attacher) addSecrets(p *projectPath, archive *projectdir.Archive, blobs []api.Blob) {
	for _, part := range archive.Parts {
		a.packed += len(part)
	}
	// This client can upload only its own blobs. Any others are already deployed.
	if slices.Equal(blobs, archive.Blobs) {
		a.out.Uploads = append(a.out.Uploads, Upload{Path: p.name, archive: archive})
	}
	labels := withStackLabel(a.stack, map[string]string{api.ProjectPathLabel: p.name})
	for i, data := range blobLists(blobs, a.deployedSecrets(p)) {
		name := a.secretName(p, i)
		a.out.Secrets = append(a.out.Secrets, swarm.SecretSpec{Annotations: swarm.Annotations{Name: name, Labels: labels}, Data: data})
		for _, s := range a.out.Services {
			if slices.Contains(a.users[p.name], s.Spec.Name) {
				target := &swarm.SecretReferenceFileTarget{Name: api.ProjectMount{Source: p.name}.PartTarget(i), UID: "0", GID: "0", Mode: 0o400}
				box := s.Spec.TaskTemplate.ContainerSpec
				box.Secrets = append(box.Secrets, &swarm.SecretReference{SecretName: name, File: target})
			}
		}
	}
}

func (a *attacher) secretName(p *projectPath, i int) string {
	return a.pathObjectName(p.name) + "." + strconv.Itoa(i)
}

// chooseBlobs returns the deployed blobs if the archive has no change that counts, so that no task is replaced. Otherwise,
// it returns the archive's own blobs, and records the change in the path.
func (a *attacher) chooseBlobs(p *projectPath, archive *projectdir.Archive) ([]api.Blob, error) {
	var secrets []string
	for i := range a.deployedSecrets(p) {
		secrets = append(secrets, a.secretName(p, i))
	}
	if len(secrets) == 0 || a.deployed.Match == nil {
		return archive.Blobs, nil
	}
	deployed, err := a.deployed.Match(secrets, archive)
	if err != nil {
		return nil, err
	}
	use := projectdir.ForReading
	switch {
	case a.deployed.OneOff:
		use = projectdir.ForOneOff
	case p.written:
		use = projectdir.ForWriting
	}
	change := archive.Compare(deployed, use)
	if change == (projectdir.Change{}) {
		return deployed.Blobs, nil
	}
	p.changes = map[string]string{}
	for _, name := range secrets {
		p.changes[name] = change.String()
	}
	return archive.Blobs, nil
}

// deployedSecrets returns the number of secrets that a path has in the cluster.
func (a *attacher) deployedSecrets(p *projectPath) (n int) {
	for _, spec := range a.deployed.Services {
		if box := spec.TaskTemplate.ContainerSpec; box != nil {
			n = max(n, len(api.ProjectParts(box, api.ProjectMount{Source: p.name})))
		}
	}
	return n
}

// blobLists returns the data of a path's secrets. A path has one secret, unless it is already deployed with one for
// each part. It then keeps those, because other secrets would replace its tasks although no file has changed.
func blobLists(blobs []api.Blob, deployedSecrets int) (lists [][]byte) {
	for len(lists) < deployedSecrets-1 && len(blobs) > 1 {
		lists = append(lists, api.EncodeBlobList(blobs[:1]))
		blobs = blobs[1:]
	}
	return append(lists, api.EncodeBlobList(blobs))
}
