// One field for each input of the model. Names and answers become text nodes, never markup.

const WHOLE_REQUEST = {
  name: "request",
  choices: [],
  example: '{"inputs": [{"name": "NAME", "shape": [1], "datatype": "FP64", "data": [1.5]}]}',
};

const model = await (await fetch("form.json")).json();
const fields = model.fields.length ? model.fields : [WHOLE_REQUEST];
const controls = fields.map(control);
const fileIndex = fields.findIndex(({ extensions }) => extensions?.length);
const address = new URL(`v2/models/${encodeURIComponent(model.name)}/infer`, location.href);
const [heading, form, answer, details] = ["h1", "form", "#answer", "details"].map((selector) => document.querySelector(selector));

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

function valueOf({ name, datatype, isSingle }, text) {
  if (isSingle && datatype !== "BOOL") return text;
  try {
    return JSON.parse(text);
  } catch (error) {
    throw new Error(`${name} is not JSON: ${error.message}`);
  }
}

const quoted = (text) => `'${text.replaceAll("'", "'\\''")}'`;

function jsonRequest() {
  const entries = fields.flatMap((field, index) => (controls[index].value === "" ? [] : [[field.name, valueOf(field, controls[index].value)]]));
  if (!entries.length) throw new Error("Fill in at least one field.");
  const body = JSON.stringify(model.fields.length ? Object.fromEntries(entries) : entries[0][1]);
  return { url: address, body, options: `-d ${quoted(body)}` };
}

function fileRequest() {
  const [file] = controls[fileIndex].files;
  const { extensions } = fields[fileIndex];
  const [extension] = extensions.filter((text) => file.name.toLowerCase().endsWith(text)).sort((a, b) => b.length - a.length);
  if (!extension) throw new Error(`Choose a file that ends in ${extensions.join(" or ")}.`);
  const url = new URL(address);
  if (extension !== extensions[0]) url.searchParams.set("extension", extension);
  fields.forEach(({ name }, index) => index !== fileIndex && controls[index].value !== "" && url.searchParams.set(name, controls[index].value));
  const [download] = Object.entries(model.downloads);
  const options = `--data-binary ${quoted(`@${file.name}`)}${download ? ` --fail -o ${quoted(download.join(""))}` : ""}`;
  return { url, body: file, options, headers: { "Content-Type": "application/octet-stream", Accept: "application/json" } };
}

function download(name, base64) {
  const content = Uint8Array.from(atob(base64), (character) => character.charCodeAt(0));
  const fileName = name + model.downloads[name];
  return element("a", { href: URL.createObjectURL(new Blob([content])), download: fileName }, `Download ${fileName}`);
}

async function ask() {
  const { url, body, options, headers } = fileIndex < 0 ? jsonRequest() : fileRequest();
  details.hidden = false;
  details.querySelector("pre").textContent = `curl ${quoted(url.href)} ${options}`;
  if (fileIndex >= 0) answer.replaceChildren(element("p", {}, "The model is working on the file…"));
  const response = await fetch(url, { method: "POST", body, headers }).catch(() => null);
  if (!response) throw new Error("The server does not answer; run hanse serve again.");
  const { outputs, error, parameters, model_version: version } = await response.json();
  if (!response.ok) throw new Error(error.replace(/^row 1: /, ""));
  heading.querySelector("small").textContent = ` version ${version}`; // the server may have been restarted with another model
  const short = (value) => (typeof value === "number" && !Number.isInteger(value) ? Number(value.toPrecision(5)) : (value ?? "not a number"));
  const values = element("dl", {}, ...outputs.flatMap(({ name, data }) => [element("dt", {}, name), element("dd", {}, Object.hasOwn(model.downloads, name) ? download(name, data[0]) : data.map(short).join(", "))]));
  return parameters?.warning ? [values, element("p", { className: "warning" }, `Warning: ${parameters.warning.replaceAll("row 1: ", "")}`)] : [values];
}

document.title = model.name;
heading.replaceChildren(model.name, element("small", {}, ` version ${model.version}`));
if (model.description) heading.after(element("p", {}, model.description));
document.getElementById("fields").append(
  ...fields.map(({ name, isOptional, isSingle, shape, unit, extensions }, index) => {
    const hints = [unit, extensions?.join(" or "), isOptional && "optional", !isSingle && (shape ? `JSON with the shape [${shape.join(", ")}]` : "JSON")];
    return element("label", {}, `${name} `, element("small", {}, hints.filter(Boolean).join(", ")), controls[index]);
  }),
);
form.addEventListener("input", () => answer.replaceChildren()); // the answer was for other values
form.addEventListener("submit", async (event) => {
  event.preventDefault();
  answer.replaceChildren(...(await ask().catch((error) => [element("p", {}, error.message)])));
  answer.scrollIntoView({ block: "nearest" });
});
