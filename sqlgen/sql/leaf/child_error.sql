-- Matches an error from where it quotes a child's error. Replacing it with its first group gives core's `before_quote`.
'((job|batch) [^ ]* (failed|was cancelled|had not finished)): .*'
