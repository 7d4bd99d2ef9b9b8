package source

// repositoryTop is where the checks run, because they name files by their paths from there. Each test changes to it
// itself: Go's test cache would not notice a change of directory in TestMain, and would watch the wrong files.
const repositoryTop = "../../.."
