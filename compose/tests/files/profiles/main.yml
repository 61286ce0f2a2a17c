services:
  web:
    image: web
    depends_on:
      debugger: {condition: service_started, required: false}
  debugger:
    image: debugger
    profiles: [debug]
  seed:
    image: seed
    profiles: [seed, debug]
