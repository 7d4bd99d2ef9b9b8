package api

// GitChange holds new settings for a stack that deploys from git.
type GitChange struct {
	GitSpec
	// Keep names the variables that keep their stored values, which clients cannot read.
	Keep []string `json:",omitempty"`
}

// GitPlan describes what deploying the current commit of a repository would do.
type GitPlan struct {
	Commit    string
	Subject   string          `json:",omitempty"`
	Variables []GitVariable   `json:",omitempty"`
	Changes   []PlannedChange `json:",omitempty"` // Changes omits the objects that stay the same.
	Warnings  string          `json:",omitempty"`
	// Problem is the reason why the commit cannot be planned, or would be refused.
	Problem string `json:",omitempty"`
}

// GitVariable is a variable that the stack files of a commit use.
type GitVariable struct {
	Name        string
	Default     string `json:",omitempty"`
	Description string `json:",omitempty"`
	Required    bool   `json:",omitempty"`
	Secret      bool   `json:",omitempty"` // Secret is true if the variable provides the content of a secret.
}
