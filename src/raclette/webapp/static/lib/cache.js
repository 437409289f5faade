// Copies of the chain's data in IndexedDB. They must not fill the storage that has the keys.
const STORE = "cache";

/**
 * Run one request, and return its result; undefined if the browser refuses.
 * @param {(store: IDBObjectStore) => {result: unknown}} request
 */
function run(request) {
  return new Promise((done, fail) => {
    const opening = indexedDB.open("raclette", 1);
    opening.onupgradeneeded = () => opening.result.createObjectStore(STORE);
    opening.onerror = fail;
    opening.onsuccess = () => done(opening.result);
  })
    .then(database => {
      const transaction = database.transaction(STORE, "readwrite");
      const asked = request(transaction.objectStore(STORE));
      database.close();
      return new Promise((done, fail) => {
        transaction.oncomplete = () => done(asked.result);
        transaction.onabort = fail;
      });
    })
    .catch(() => undefined);
}

/** @param {string} key */
export const load = key => run(store => store.get(key));
/** @type {(key: string, value: unknown) => Promise<unknown>} */
export const save = (key, value) => run(store => store.put(value, key));
/** @param {string} key */
export const remove = key => run(store => store.delete(key));

/**
 * Change a value in one transaction, so that no other tab comes in between. Return it; undefined if the browser refuses.
 * @param {string} key
 * @param {(stored: any) => unknown} change
 */
export function update(key, change) {
  return run(store => {
    const changed = { result: /** @type {unknown} */ (undefined) };
    const reading = store.get(key);
    reading.onsuccess = () => {
      changed.result = change(reading.result);
      store.put(changed.result, key);
    };
    return changed;
  });
}
