package store

import "shoal/internal/api"

// Only returns the view without the objects that see rejects, in every table: readers find no trace of them. Only
// Table.Len and the keys of indexes still include them. It costs nothing until it is read.
func (v *View) Only(see func(api.Object) bool) *View {
	out := *v
	for _, filter := range out.filters() {
		*filter = see
	}
	return &out
}

// filters returns the filter of each table. The compiler checks their number.
func (v *View) filters() [tableCount]*func(api.Object) bool {
	return [...]*func(api.Object) bool{
		&v.Clusters.see, &v.Nodes.see, &v.Services.see, &v.Revisions.see, &v.Tasks.see, &v.Networks.see,
		&v.Secrets.see, &v.Configs.see, &v.Chunks.see, &v.Registries.see, &v.ContainerAttachments.see,
		&v.Tokens.see, &v.Roles.see, &v.Quotas.see, &v.Policies.see, &v.Verdicts.see,
		&v.Audits.see, &v.AuditBlocks.see, &v.AuditDeliveries.see, &v.Volumes.see, &v.Receivers.see,
		&v.StackPreviews.see, &v.GitStacks.see, &v.Hooks.see,
	}
}
