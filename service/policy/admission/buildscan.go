package admission

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/policy"
)

// buildScanTime includes the transfer of the image.
const buildScanTime = 10 * time.Minute

// scansBuild reports whether a policy judges an image by sending it to the scanner.
func scansBuild(p *api.Policy, image string) bool {
	return p.Spec.ScanBuilds && api.IsBuilt(image) && !strings.Contains(image, "@")
}

// examineBuild checks the image of each platform that a built image's name stands for.
func (e *policyCheck) examineBuild(ctx context.Context, p *api.Policy, s policy.Subject) []api.PolicyProblem {
	ids := slices.Clone(FirstImages(e.view, s.Image, nil).IDs)
	found := nodeImages(ctx, e.c, s.Image, ids)
	for _, image := range found {
		if image.ID != "" && !slices.Contains(ids, image.ID) {
			ids = append(ids, image.ID)
		}
	}
	if len(ids) == 0 && !strings.HasSuffix(s.Image, ":"+api.PlannedBuildTag) {
		return policy.CheckImage(p, s, policy.Facts{NoDigest: errors.New("no available node has the image")})
	}
	for _, id := range ids {
		report, err := e.reportOnBuild(ctx, p, s.Image, id, found)
		facts := policy.Facts{Reports: map[string]policy.Report{p.Spec.Scanner: {ScanReport: report, Err: err}}}
		if problems := policy.CheckImage(p, s, facts); len(problems) > 0 {
			return problems
		}
	}
	return nil
}

// reportOnBuild returns the stored report on an image if it passes or is recent, and otherwise asks the scanner. It stores the
// report at once, because a deployment checks an image in its plan, and again for each service.
func (e *policyCheck) reportOnBuild(ctx context.Context, p *api.Policy, image, id string, found []api.NodeImage) (*api.ScanReport, error) {
	if known, ok := e.c.View().Verdicts.One(store.ByName, id); ok && known.Report != nil {
		if policy.Acceptable(&p.Spec, known.Report) || e.c.Now().Sub(known.Report.At) < scannerTime {
			return known.Report, nil
		}
	}
	ctx, cancel := context.WithTimeout(ctx, buildScanTime)
	defer cancel()
	var archive io.ReadCloser
	err := OnAnyHolder(e.view, found, id, func(nodeID string) (err error) {
		archive, err = e.c.Builders.ExportImage(ctx, nodeID, id, image)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("read the image: %w", err)
	}
	defer func() { _ = archive.Close() }()
	defer context.AfterFunc(ctx, func() { _ = archive.Close() })() // This interrupts a blocked read.
	report, err := e.c.Facts.ScanArchive(ctx, p.Spec.Scanner, image, id, archive)
	if err != nil {
		return nil, err
	}
	report.At = e.c.Now().UTC()
	return report, e.c.Store.Update(ctx, func(tx *store.Tx) error { return putVerdict(tx, &api.Verdict{Digest: id, Report: report}) })
}
