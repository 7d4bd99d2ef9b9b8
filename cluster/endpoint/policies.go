package endpoint

import (
	"encoding/json"
	"net/http"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
)

// The endpoints for quotas and admission policies.
var (
	Quotas = declare[None, None, []api.QuotaStatus](Spec{
		Name:        "Quotas",
		Summary:     "lists the quotas of stacks with their usage",
		Method:      http.MethodGet,
		Path:        "/shoal/quotas",
		Rights:      May(access.Read, access.Quotas),
		RunsOn:      Leader,
		AllowsStale: true,
	})
	SetQuota = declare[None, api.QuotaChange, Warnings](Spec{
		Name:    "SetQuota",
		Summary: "creates or changes the quota of a stack",
		Method:  http.MethodPost,
		Path:    "/shoal/quotas",
		Rights:  May(access.Update, access.Quotas),
		RunsOn:  Leader,
	})
	Quota = declare[None, None, api.QuotaStatus](Spec{
		Name:        "Quota",
		Summary:     "returns the quota of a stack with its usage",
		Method:      http.MethodGet,
		Path:        "/shoal/quotas/{stack}",
		Rights:      May(access.Read, access.Quotas),
		RunsOn:      Leader,
		AllowsStale: true,
	})
	RemoveQuota = declare[None, None, None](Spec{
		Name:    "RemoveQuota",
		Summary: "removes the quota of a stack",
		Method:  http.MethodDelete,
		Path:    "/shoal/quotas/{stack}",
		Rights:  May(access.Remove, access.Quotas),
		RunsOn:  Leader,
	})
	Policies = declare[None, None, []api.PolicySummary](Spec{
		Name:        "Policies",
		Summary:     "lists the admission policies",
		Method:      http.MethodGet,
		Path:        "/shoal/policies",
		Rights:      May(access.Read, access.Policies),
		RunsOn:      Leader,
		AllowsStale: true,
	})
	SetPolicy = declare[None, NamedPolicy, None](Spec{
		Name:    "SetPolicy",
		Summary: "creates or replaces an admission policy",
		Method:  http.MethodPost,
		Path:    "/shoal/policies",
		Rights:  May(access.Update, access.Policies),
		RunsOn:  Leader,
	})
	TestPolicies = declare[TestPoliciesParams, None, []api.PolicyProblem](Spec{
		Name:    "TestPolicies",
		Summary: "checks the existing services against the admission policies",
		Method:  http.MethodPost,
		Path:    "/shoal/policies/test",
		Rights:  May(access.Read, access.Policies),
		RunsOn:  Leader,
	})
	AddScanReport = declare[ScanReportParams, json.RawMessage, ImageDigest](Spec{
		Name:    "AddScanReport",
		Summary: "stores the report of a vulnerability scanner for an image",
		Method:  http.MethodPost,
		Path:    "/shoal/policies/reports",
		Rights:  May(access.Create, access.Policies),
		RunsOn:  Leader,
	})
	Policy = declare[None, None, api.PolicySummary](Spec{
		Name:        "Policy",
		Summary:     "returns an admission policy",
		Method:      http.MethodGet,
		Path:        "/shoal/policies/{name}",
		Rights:      May(access.Read, access.Policies),
		RunsOn:      Leader,
		AllowsStale: true,
	})
	RemovePolicy = declare[None, None, None](Spec{
		Name:    "RemovePolicy",
		Summary: "removes an admission policy",
		Method:  http.MethodDelete,
		Path:    "/shoal/policies/{name}",
		Rights:  May(access.Remove, access.Policies),
		RunsOn:  Leader,
	})
)

// Warnings is the response to a change that succeeded, but may not have the intended effect.
type Warnings struct {
	Warnings []string `json:",omitempty"`
}

// NamedPolicy is the request of SetPolicy.
type NamedPolicy struct {
	Name string
	Spec api.PolicySpec
}

// TestPoliciesParams are the parameters of TestPolicies.
type TestPoliciesParams struct {
	// Policy limits the check to one policy.
	Policy string `query:"policy"`
}

// ScanReportParams are the parameters of AddScanReport.
type ScanReportParams struct {
	// Image is the image that was scanned.
	Image string `query:"image"`
	// RegistryAuth has credentials for the registry of the image, encoded as in the Docker API.
	RegistryAuth string `header:"X-Registry-Auth"`
}

// ImageDigest is the digest of the image that a report was stored for.
type ImageDigest struct {
	Digest string
}
