allow: {github: [x]}
