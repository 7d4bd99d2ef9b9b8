package health

// VerificationCanceled is the value of api.VerificationStatus.Error after a user has canceled the verification.
const VerificationCanceled = "it was canceled"
