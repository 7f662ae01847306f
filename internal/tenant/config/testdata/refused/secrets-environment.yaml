secrets: {environment: PSYCH_}
