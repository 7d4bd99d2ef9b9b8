package console

import "slices"

// pages returns all console pages, keyed by URL pattern.
func (s *console) pages() map[string]page {
	return map[string]page{
		"/{$}":                  {template: "overview", title: "Overview", load: overview},
		"/services/{name}":      {template: "service", title: "Service", section: "overview", load: service},
		"/nodes":                {template: "nodes", title: "Nodes", load: nodes},
		"/nodes/{name}":         {template: "node", title: "Node", section: "nodes", load: node},
		"/join":                 {template: "join", title: "Add a node", section: "nodes", load: join},
		"/paths":                {template: "paths", title: "Paths", section: "nodes", load: nodePaths},
		"/networks":             {template: "networks", title: "Networks", load: networks},
		"/routes":               {template: "routes", title: "Routes", load: httpRoutes},
		"/files":                {template: "files", title: "Secrets and configs", load: files},
		"/configs/{name}":       {template: "config", title: "Config", section: "files", load: config},
		"/access":               {template: "access", title: "Access", load: access},
		"/access/log":           {template: "log", title: "Audit log", section: "access", load: audit},
		"/deploy":               {template: "deploy", title: "Deploy", load: draftOf},
		"/services/{name}/file": {template: "deploy", title: "Stack file", section: "overview", load: draftOf},
		"/deploy/{name}":        {template: "deployment", title: "Deployment", section: "deploy", load: loadDeployment},
		"/logs":                 {template: "logs", title: "Logs", load: logs},
		"/tasks/{id}/shell":     {template: "shell", title: "Shell", section: "overview", load: shell},
	}
}

// tab is an entry in the console's navigation bar.
type tab struct {
	section, Path, Label, Group string
	// needs is the permission required to see the tab, in the form that rights.May accepts. It is empty if no
	// permission is required.
	needs   string
	Current bool
}

// Icon returns the name of the entry's symbol in pages/icons.html.
func (t tab) Icon() string { return t.section }

// tabs returns the navigation entries for a page, omitting the entries that the user lacks permission for. If
// a section has several entries, only the first permitted entry is returned.
func tabs(on pageTemplateData) (out []tab) {
	for _, t := range []tab{
		{"overview", "./", "Services", "Apps", "read service", false},
		{"logs", "logs", "Logs", "Apps", "read service", false},
		{"alerts", "alerts", "Alerts", "Apps", needsAllStacks, false},
		{"deploy", "deploy", "New stack", "Apps", "create service", false},
		{"nodes", "nodes", "Nodes", "Cluster", "read node", false},
		{"volumes", "volumes", "Volumes", "Cluster", "read service", false},
		{"networks", "networks", "Networks", "Cluster", "read network", false},
		{"routes", "routes", "Routes", "Cluster", "read service", false},
		{"files", "files", "Secrets and configs", "Manage", "read secret", false},
		{"files", "files", "Secrets and configs", "Manage", "read config", false},
		{"registries", "registries", "Registries", "Manage", "read registry", false},
		{"webhooks", "webhooks", "Webhooks", "Manage", "read service", false},
		{"access", "access", "Access", "Manage", "read token", false},
		{"access", "access", "Access", "Manage", "read quota", false},
		{"access", "access/log", "Access", "Manage", "read audit", false},
	} {
		known := slices.ContainsFunc(out, func(o tab) bool { return o.section == t.section })
		if !known && (t.needs == "" || on.Rights.May(t.needs)) {
			t.Current = t.section == on.Section
			out = append(out, t)
		}
	}
	return out
}
