// heap_leak.js PORT: a service that keeps 0.8 MB of each POST on the JavaScript heap.
const kept = [];
process.on("SIGTERM", () => process.exit(0));
require("http").createServer((request, response) => {
  if (request.method === "POST") for (let n = 0; n < 100; n++) kept.push(new Array(1000).fill(n));
  response.end("done\n");
}).listen(process.argv[2]);
