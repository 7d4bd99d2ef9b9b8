package maintenance

import (
	"bytes"
	"context"
	"io"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/audit"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/lib/release"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/control/feature"
)

const (
	// maxUpload limits the file, which the leader keeps in memory. It is several times the size of a package.
	maxUpload = 256 << 20
	// parallelTransfers leaves room for Raft on the leader's network link.
	parallelTransfers = 4
)

// HandleStage serves endpoint.StageUpgrade. The request is a stream, so the API server binds it itself.
func HandleStage(r feature.Request) (any, error) {
	in, err := feature.Decode[endpoint.StageParams, feature.None](r)
	if err != nil {
		return nil, err
	}
	return feature.None{}, stage(r.HTTP.Context(), r.Control, in.Params, r.HTTP.Body)
}

// stage passes a file on to nodes. All nodes have their files before a run starts, so the run needs neither the client
// nor this leader.
func stage(ctx context.Context, c *control.Control, params endpoint.StageParams, body io.Reader) error {
	version, err := release.ParseVersion(params.Version)
	if err != nil {
		return control.Invalid("%v", err)
	}
	nodes, err := findNodes(c.View(), params.Nodes)
	if err != nil {
		return err
	}
	if len(nodes) == 0 {
		return control.Invalid("parameter node: name at least one node")
	}
	var content bytes.Buffer
	err = release.File{Name: "the uploaded file", SHA256: params.SHA256}.Copy(&content, io.LimitReader(body, maxUpload+1))
	if content.Len() > maxUpload {
		return control.Invalid("the uploaded file is larger than %d bytes", maxUpload)
	}
	if err != nil {
		return control.Invalid("%v", err)
	}
	file := api.ReleaseFile{Version: version.String(), SHA256: params.SHA256, Size: int64(content.Len())}
	if err := recordUpload(ctx, c, file); err != nil {
		return err
	}
	failures := make([]string, len(nodes))
	var group errgroup.Group
	group.SetLimit(parallelTransfers)
	for i, n := range nodes {
		group.Go(func() error {
			err := c.Hosts.StageOn(ctx, n.ID, file, bytes.NewReader(content.Bytes()))
			if err != nil {
				failures[i] = "node " + control.NodeName(c.View(), n.ID) + ": " + err.Error()
			}
			return err
		})
	}
	if group.Wait() != nil {
		return refuseNodes(api.MaintenanceUpgrade, slices.DeleteFunc(failures, func(text string) bool { return text == "" }))
	}
	return nil
}

// recordUpload writes the audit log before the transfer, because nodes run the file's binary to check it.
func recordUpload(ctx context.Context, c *control.Control, file api.ReleaseFile) error {
	return c.Update(ctx, func(tx *store.Tx) error {
		if err := checkIdle(&tx.View); err != nil {
			return err
		}
		entry := c.Caller().Entry("upload", "swarm", tx.Cluster().Spec.Name)
		entry.Changes = []string{"version " + file.Version, "sha256:" + file.SHA256}
		return audit.Record(tx, []api.AuditEntry{entry})
	})
}
