// Checks and reads the files of a message.
import { sum } from "../format.js";

/** @typedef {{name?: string, media_type?: string, data: string}} Upload */

// These are the limits of the HTTP API, whose own errors count bytes of JSON and name fields.
const megabyte = 1 << 20;
const maxTextMB = 1;
const maxFilesMB = 20;
const maxFiles = 100;
const maxNameBytes = 255;

/** @param {string} value */
const bytesOf = (value) => new TextEncoder().encode(value).length;

/**
 * Fails if the runtime would reject a message, before its files are read and uploaded.
 * @param {string} input @param {File[]} files
 */
export function checkLimits(input, files) {
  if (bytesOf(input) > maxTextMB * megabyte) throw new Error(`The text is larger than ${maxTextMB} MB. Attach it as a file instead.`);
  if (files.length > maxFiles) throw new Error(`A message can have at most ${maxFiles} files. Send some of them separately.`);
  for (const { name, size } of files) {
    if (size === 0) throw new Error(`${name} is empty. Remove it, and send the message again.`);
    if (size > maxFilesMB * megabyte) throw new Error(`${name} is larger than ${maxFilesMB} MB. Remove it, or attach a smaller file.`);
    if (bytesOf(name) > maxNameBytes) throw new Error(`The name of ${name} is too long. Rename the file, and attach it again.`);
  }
  if (sum(files, (file) => file.size) > maxFilesMB * megabyte) {
    throw new Error(`Together, the files are larger than ${maxFilesMB} MB. Send some of them separately.`);
  }
}

/** @param {Blob} file @param {string} [name] @returns {Promise<Upload>} */
export function encode(file, name) {
  return new Promise((resolve, reject) => {
    const reader = new FileReader();
    reader.addEventListener("load", () => resolve({ name, data: String(reader.result).split(",").at(-1) ?? "" }));
    reader.addEventListener("error", () => reject(new Error(`${name ?? "A file"} cannot be read. It may be a folder, or may have changed since you attached it.`)));
    reader.readAsDataURL(file);
  });
}
