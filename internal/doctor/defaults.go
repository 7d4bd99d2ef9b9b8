package doctor

// Difference is a setting that a new cluster would not have, and that no administrator has chosen. An upgrade keeps
// settings, so an old cluster does not get new defaults.
type Difference struct {
	Setting string
	Effect  string
	// Command gives the cluster the present default.
	Command string
	// IsUnsafe is true if the present default protects data or access.
	IsUnsafe bool
}

func (f *findings) defaults(all []Difference) {
	for _, d := range all {
		level := OK
		if d.IsUnsafe {
			level = Warn
		}
		*f = append(*f, Finding{
			Check:   CheckDefaults,
			Level:   level,
			Subject: d.Setting,
			Text:    "unlike in a new cluster, " + d.Effect,
			Todo:    `to get the default, run "` + d.Command + `"`,
		})
	}
}
