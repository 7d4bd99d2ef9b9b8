package api

// KindDataVersion is the kind of DataVersion.
const KindDataVersion Kind = "data-version"

// DataVersionID is the ID of the only DataVersion.
const DataVersionID = "cluster"

// DataVersion records the cluster version that a manager needs to read the cluster's data. Package service/migration raises
// it. It never falls, because the Raft log keeps earlier objects for a while.
type DataVersion struct {
	Meta
	Since ClusterVersion
	// Converting is set until all migration steps have run.
	Converting bool `json:",omitempty"`
}

// CurrentDataVersion returns the record for data that needs no migration.
func CurrentDataVersion() *DataVersion {
	return &DataVersion{Meta: Meta{ID: DataVersionID}, Since: CurrentVersion}
}

// Kind implements Object.
func (*DataVersion) Kind() Kind { return KindDataVersion }
