package volumeapi

var AnswerResume = answerResume
