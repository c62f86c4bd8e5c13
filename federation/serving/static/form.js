// One field for each input of the model. Names and answers become text nodes, never markup.

const WHOLE_REQUEST = {
  name: "request",
  choices: [],
  words: {},
  example: '{"inputs": [{"name": "NAME", "shape": [1], "datatype": "FP64", "data": [1.5]}]}',
};

const JSON_LENGTH = "Inference-Header-Content-Length";
const LENGTH_BYTES = 4; // before each file in an answer
const FOR_FORM = "application/vnd.hanse.form"; // see file_requests.py

const model = await (await fetch("form.json")).json();
const fields = model.fields.length ? model.fields : [WHOLE_REQUEST];
const controls = fields.map(control);
const fileIndex = fields.findIndex(({ extensions }) => extensions?.length);
const address = new URL(`v2/models/${encodeURIComponent(model.name)}/infer`, location.href);
const [heading, form, answer, details] = ["h1", "form", "#answer", "details"].map((selector) => document.querySelector(selector));
let pending = null; // aborts the request whose answer the page waits for

function element(tag, properties, ...children) {
  const created = document.createElement(tag);
  created.append(...children);
  return Object.assign(created, properties);
}

function control({ datatype, isSingle, isOptional, choices, example, extensions }) {
  // A browser's file dialog knows only the last part of .nii.gz.
  if (extensions?.length) return element("input", { type: "file", required: true, accept: extensions.map((text) => text.slice(text.lastIndexOf("."))).join() });
  const common = { required: !isOptional };
  const typed = { ...common, placeholder: example && `such as ${example}`, autocomplete: "off" };
  const options = datatype === "BOOL" ? ["false", "true"] : choices;
  if (!isSingle) return element("textarea", { ...typed, rows: 4 });
  if (options.length) return element("select", common, ...["", ...options].map((value) => element("option", { value }, value)));
  return element("input", typed); // a field for numbers would drop the comma of 6,5, so the server reads the text
}

/** Replace a word such as NA by the number that it stands for. */
function replaceWord({ name, words }, text) {
  const word = text.trim().toLowerCase();
  if (words[word] === null) throw new Error(`${name} is missing, but the model needs it; enter a value`);
  return Object.hasOwn(words, word) ? words[word] : text;
}

function valueOf(field, text) {
  const { name, datatype, isSingle } = field;
  if (isSingle && datatype !== "BOOL") return replaceWord(field, text);
  try {
    return JSON.parse(text, (_, value) => (typeof value === "string" ? replaceWord(field, value) : value));
  } catch (error) {
    if (!(error instanceof SyntaxError)) throw error;
    throw new Error(`${name} cannot be read. Write it like the example, with commas between the values and with all brackets closed.`);
  }
}

const quoted = (text) => `'${text.replaceAll("'", "'\\''")}'`;

function jsonRequest() {
  const entries = fields.flatMap((field, index) => (controls[index].value === "" ? [] : [[field.name, valueOf(field, controls[index].value)]]));
  if (!entries.length) throw new Error("Fill in at least one field.");
  const body = JSON.stringify(model.fields.length ? Object.fromEntries(entries) : entries[0][1]);
  return { url: address, body: new Blob([body]), options: `-d ${quoted(body)}` };
}

function fileRequest() {
  const [file] = controls[fileIndex].files;
  const { extensions } = fields[fileIndex];
  const [extension] = extensions.filter((text) => file.name.toLowerCase().endsWith(text)).sort((a, b) => b.length - a.length);
  if (!extension) throw new Error(`The model cannot read ${file.name}. Choose a file that ends in ${extensions.join(" or ")}.`);
  const url = new URL(address);
  const stem = file.name.slice(0, -extension.length);
  if (extension !== extensions[0]) url.searchParams.set("extension", extension);
  fields.forEach((field, index) => index !== fileIndex && controls[index].value !== "" && url.searchParams.set(field.name, replaceWord(field, controls[index].value)));
  const [download] = Object.entries(model.downloads);
  const options = `--data-binary ${quoted(`@${file.name}`)}${download ? ` --fail -o ${quoted(`${stem}-${download.join("")}`)}` : ""}`;
  return { url, body: file, options, stem };
}

/** As with `hanse predict`, a result has its case's name. Several results have their outputs' names too. */
function download({ name, parameters: { extension } }, content, stem) {
  const fileName = [stem, (!stem || Object.keys(model.downloads).length > 1) && name].filter(Boolean).join("-") + extension;
  return element("a", { href: URL.createObjectURL(content), download: fileName }, `Download ${fileName}`);
}

const amount = (bytes) => (bytes < 1e6 ? `${bytes.toLocaleString("en")} bytes` : `${(bytes / 1e6).toFixed(1)} MB`);

/** Return what a refusal means for the person at the form. The server words those with status 400 for them. */
function explain(status, error, file) {
  if (status === 400 && error) return file && !error.startsWith("input ") ? `${file.name}: ${error}` : error.replace(/^(row 1: )?(input )?/, "");
  if (status === 404 || status === 413) return "The server has been restarted with another model. Reload this page.";
  if (status === 408 || status === 503) return "The model is busy. Try again in a moment, and tell whoever runs it if that does not help.";
  if (status === 507) return "The server has no disk space left for the file. Tell whoever runs the model.";
  const check = file ? `could not process ${file.name}. Check that the file is complete and of the right kind` : "could not process these values. Check them";
  return `The model ${check}. If nothing is wrong there, tell whoever runs the model; they can see the cause.`;
}

async function ask(signal) {
  const { url, body, options, stem } = fileIndex < 0 ? jsonRequest() : fileRequest();
  const file = fileIndex < 0 ? null : body;
  if (body.size > model.maximumBytes) {
    throw new Error(`${file?.name ?? "The input"} has ${amount(body.size)}, but the model takes at most ${amount(model.maximumBytes)}. Choose a smaller one, or ask whoever runs the model to raise the limit.`);
  }
  details.hidden = false;
  details.querySelector("pre").textContent = `curl ${quoted(url.href)} ${options}`;
  answer.replaceChildren(element("p", { className: "waiting" }, file ? `The model is working on ${file.name}…` : "The model is working…"));
  const headers = { "Content-Type": file ? "application/octet-stream" : "application/json", Accept: FOR_FORM };
  const response = await fetch(url, { method: "POST", body, headers, signal }).catch(() => null);
  // The browser keeps a blob outside the page's memory, so a large result is never decoded here.
  const content = await response?.blob().catch(() => null);
  if (!content) throw new Error(`No complete answer has arrived. ${file ? `If ${file.name} has changed or moved, choose it again. Otherwise ask` : "Ask"} whoever runs the model to restart it.`);
  let start = Number(response.headers.get(JSON_LENGTH) ?? content.size);
  const { outputs, error, parameters, model_version: version } = await content.slice(0, start).text().then(JSON.parse).catch(() => ({}));
  if (!outputs) throw new Error(explain(response.status, error, file));
  heading.querySelector("small").textContent = ` version ${version}`; // the server may have been restarted with another model
  const short = (value) => (typeof value === "number" && !Number.isInteger(value) ? Number(value.toPrecision(5)) : (value ?? "not a number"));
  const values = element("dl", {});
  for (const output of outputs) {
    const end = start + (output.parameters?.binary_data_size ?? 0);
    const value = output.data?.map(short).join(", ") ?? download(output, content.slice(start + LENGTH_BYTES, end, "application/octet-stream"), stem);
    values.append(element("dt", {}, output.name), element("dd", {}, value));
    start = end;
  }
  return parameters?.warning ? [values, element("p", { className: "warning" }, `Warning: ${parameters.warning.replaceAll("row 1: ", "")}`)] : [values];
}

/** Remove the answer, and give up on one that is under way, because both are for other input. */
function forget() {
  pending?.abort();
  pending = null;
  for (const link of answer.querySelectorAll("a")) URL.revokeObjectURL(link.href);
  answer.replaceChildren();
  details.hidden = true;
}

document.title = model.name;
heading.replaceChildren(model.name, element("small", {}, ` version ${model.version}`));
if (model.description) heading.after(element("p", {}, model.description));
document.getElementById("fields").append(
  ...fields.map(({ name, isOptional, isSingle, shape, unit, extensions }, index) => {
    const hints = [unit, extensions?.join(" or "), isOptional && "optional", !isSingle && (shape ? `lists in brackets, ${shape.map((size) => (size < 0 ? "any" : size)).join(" × ")} values` : "JSON")];
    return element("label", {}, `${name} `, element("small", {}, hints.filter(Boolean).join(", ")), controls[index]);
  }),
);
form.addEventListener("input", forget);
// The answer to the first half of a double click may arrive before the second half.
form.querySelector("button").addEventListener("click", (event) => event.detail > 1 && event.preventDefault());
form.addEventListener("submit", async (event) => {
  event.preventDefault();
  if (pending) return; // this input is already under way
  forget();
  const request = (pending = new AbortController());
  const shown = await ask(request.signal).catch((error) => [element("p", {}, error.message)]);
  if (pending !== request) return;
  pending = null;
  answer.replaceChildren(...shown);
  answer.scrollIntoView({ block: "nearest" });
});
