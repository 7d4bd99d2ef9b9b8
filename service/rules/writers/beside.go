package writers

// RanBesideLabel is only in the specs that the leader returns for the services that "down" has removed. It lists, separated
// by commas, the services that were writing the same data at that time, and that "down" has left running.
const RanBesideLabel = "com.shoal.ran-beside"
