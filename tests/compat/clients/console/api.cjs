// A small client of a server's public APIs.
const http = require("node:http");

const agent = new http.Agent({ keepAlive: true, maxSockets: 16 });

/** Returns the JSON of a successful answer. `fetch` would take three times the CPU, which a scene has to share with its server. */
function request(method, url, headers, input) {
  return new Promise((resolve, reject) => {
    const sent = http.request(url, { method, headers, agent }, async (answer) => {
      const text = Buffer.concat(await answer.toArray()).toString();
      if (answer.statusCode >= 300) reject(new Error(`${method} ${url}: ${answer.statusCode} ${text}`));
      else resolve(text.startsWith("{") ? JSON.parse(text) : text);
    });
    sent.on("error", reject).end(input && JSON.stringify(input));
  });
}

/** Without a token, the server must run with `--dev`. */
exports.connect = (sqsUrl, controlUrl, token) => {
  const json = { "content-type": "application/json" };
  const bearer = token && { authorization: `Bearer ${token}` };
  const call = (method, path, input) => request(method, `${controlUrl}/api/v1${path}`, { ...json, ...bearer }, input);

  /** With `--dev`, an account's calls go to the SQS port as those of its programs do, and stay out of the audit log. */
  function account(id) {
    const scope = `${id}/20260101/us-east-1/sqs/aws4_request`;
    const key = { authorization: `AWS4-HMAC-SHA256 Credential=${scope}, SignedHeaders=host, Signature=0` };
    const headers = (action) => ({ ...key, "content-type": "application/x-amz-json-1.0", "x-amz-target": `AmazonSQS.${action}` });
    const rest = (method, path, input) =>
      token ? call(method, `/tenants/${id}${path}`, input) : request(method, sqsUrl + path, { ...key, ...json }, input);
    const sqs = (action, input) =>
      token ? rest("POST", `/sqs/${action}`, input) : request("POST", sqsUrl, headers(action), input);
    const sns = (action, input) => call("POST", `/tenants/${id}/sns/${action}`, input);
    return { id, rest, sqs, sns, arn: (name, service = "sqs") => `arn:aws:${service}:us-east-1:${id}:${name}` };
  }

  const advance = (seconds) => request("POST", `${controlUrl}/_holdfast/clock/advance?by=${seconds}s`, {});
  return { sqsUrl, controlUrl, token, call, account, advance };
};
