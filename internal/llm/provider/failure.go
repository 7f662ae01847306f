package provider

// FailureNotice is the first line of a failed call's result, wherever no flag can mark it as an error. A text such as
// "checked 3 files" would otherwise read like a success.
const FailureNotice = "Error:\n"
